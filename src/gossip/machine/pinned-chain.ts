/**
 * A former member can still sign anything, so only the pinned hash proves its events. A limited member or a stranger may need several
 * messages to reach that hash. Its events wait in memory until then.
 */

import type { AnyEvent } from '../../../events/envelope.ts';
import type { End } from '../../../events/roles/ends.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { MAX_MESSAGE } from '../parameters.ts';
import type { Tip } from './tips.ts';

export interface Unproven {
  readonly origin: PeerId;
  readonly events: readonly AnyEvent[];
  /** Length of their JSON, characters. */
  readonly size: number;
}

/** The events after the tip, if they continue it. */
function after({ seq, hash }: Tip, events: readonly AnyEvent[]): readonly AnyEvent[] | undefined {
  const at = seq + 1 - (events[0]?.seq ?? 0);
  return events[at]?.prev_hash === hash ? events.slice(at) : undefined;
}

export type PinnedBatch =
  /** The events reach the pin, or add nothing to the log. */
  | { readonly kind: 'ready'; readonly events: readonly AnyEvent[] }
  | { readonly kind: 'waiting'; readonly unproven: Unproven }
  /** The events continue the stored chain, but lead to another hash. */
  | { readonly kind: 'false' };

/** `head`: the last stored event of the origin. `earlier`: the events of it that this sender has brought so far. */
export function joinPinned(
  origin: PeerId,
  offered: readonly AnyEvent[],
  { end, head, earlier }: { readonly end: End; readonly head: Tip; readonly earlier: Unproven | undefined },
): PinnedBatch {
  const last = earlier?.events.at(-1);
  const next = last && after(last, offered);
  const fresh = after(head, next ? [...(earlier?.events ?? []), ...next] : offered);
  if (fresh === undefined) return { kind: 'ready', events: offered };
  const reached = fresh.at(-1);
  if (reached?.seq === end.seq)
    return reached.hash === end.hash ? { kind: 'ready', events: fresh } : { kind: 'false' };
  const size = (next ? (earlier?.size ?? 0) : 0) + JSON.stringify(next ?? fresh).length;
  return { kind: 'waiting', unproven: { origin, events: fresh, size } };
}

/** Beyond this a member's events are stored unproven, and a stranger's are refused. A false chain is dropped by a rewind. */
export const isTooLarge = ({ size }: Unproven): boolean => size > MAX_MESSAGE;
