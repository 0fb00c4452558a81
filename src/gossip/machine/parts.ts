/**
 * A transaction of more than PULL_EVENTS events travels in parts, so that no message takes long to seal or to open. The
 * receiver joins the parts in memory and gives the log only the whole. Peers of v1.4 send and expect one message.
 */

import { MAX_TRANSACTION } from '../../../events/log/contract.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Batch, Parcel } from '../messages.ts';
import { MAX_MESSAGE, PULL_EVENTS } from '../parameters.ts';

const LEAST_PART = 100;

/** The messages so far, joined. */
export interface Parts {
  readonly batches: Batch[];
  /** Length of their JSON, characters. */
  readonly size: number;
}

/** The origin and number of the last event. */
export function endOf(batches: readonly Batch[]): [PeerId, number] | undefined {
  const batch = batches.at(-1);
  const event = batch?.events.at(-1);
  return batch && event && [batch.origin as PeerId, event.seq];
}

/** Whether a message has only the events that follow `end`. */
export function continues(end: readonly [PeerId, number] | undefined, { batches }: Parcel): boolean {
  const [next] = batches;
  return (
    end !== undefined && batches.length === 1 && next?.origin === end[0] && next.events[0]?.seq === end[1] + 1
  );
}

/** Adds a message that `continues` the parts, or the first. Undefined when no transaction travels like this. */
export function joinParts(parts: Parts | undefined, { batches, more }: Parcel): Parts | undefined {
  const size = (parts?.size ?? 0) + (more ? JSON.stringify(batches).length : 0);
  const last = parts?.batches.at(-1);
  if (parts === undefined || last === undefined) return { batches, size };
  // Other peers are not asked meanwhile, so a member must not stall an origin with tiny parts.
  if (more && (batches[0]?.events.length ?? 0) < LEAST_PART) return undefined;
  const events = last.events.concat(batches[0]?.events ?? []);
  if (size > MAX_MESSAGE || events.length > MAX_TRANSACTION + PULL_EVENTS) return undefined;
  return { batches: parts.batches.with(-1, { origin: last.origin, events }), size };
}
