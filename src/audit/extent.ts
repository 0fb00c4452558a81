/** An export's statement of its own range: the part of each chain, the late changes, and the members that may owe some. */

import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { lossesIn } from '../../events/log/lost-events.ts';
import type { EventRow } from '../../events/log/rows.ts';
import { describeEvent } from '../../events/text/describe.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import { type DampedLog, surroundings } from '../../events/time/flapping.ts';
import type { TimedLog } from '../../events/time/two-times.ts';
import type { PeerId, Position } from '../vocabulary/brand.ts';
import { isoTime, timeOf, timeText } from '../vocabulary/time/hlc.ts';
import { isPosition, utcText } from '../vocabulary/time/moment.ts';
import {
  type AuditFilter,
  type ChainEnd,
  type ChangeReader,
  type EventBody,
  type Extent,
  statedLoss,
  type Unheard,
} from './format.ts';
import { boundMs, createSelection, fits, type Place } from './selection.ts';

export type ExtentLog = TimedLog & DampedLog & Pick<LogReader, 'head'>;

export interface Contact {
  /** Milliseconds since the epoch; 0 for never. */
  readonly heardAt: number;
  readonly reachable: boolean;
}

export interface ExtentOptions {
  readonly filter: AuditFilter;
  /** Wall clock, ms since the epoch. */
  readonly exportedAtMs: number;
  /** The ends of the export that this one continues. */
  readonly after?: readonly ChainEnd[] | undefined;
  /** A running agent knows its last contact with a member better than its log does. */
  readonly contact?: ((member: PeerId) => Contact) | undefined;
}

/** Late changes that are named; the others are counted. */
const MOST_NAMED = 10;
const CONTACTS = ['handshake.succeeded', 'peer.reachable'];

/** Follows an export through the log. */
export function createExtent(log: ExtentLog, changes: ChangeReader, options: ExtentOptions) {
  const { filter, exportedAtMs } = options;
  const selection = createSelection(filter, log, options.after);
  const late: Extent['late'][number][] = [];
  let lateCount = 0;
  const untilMs = boundMs(filter.until);
  const isOpen = untilMs === undefined || untilMs >= exportedAtMs;
  const name = (id: string): string => changes.nameOf(id) ?? id;

  function unheard(peer_id: PeerId): Unheard[] {
    const logged = contactInLog(log, peer_id);
    const { heardAt, reachable } = options.contact?.(peer_id) ?? logged;
    const last = Math.max(heardAt, logged.provenAt);
    if (isOpen ? reachable : last > untilMs) return [];
    return [{ peer_id, name: name(peer_id), last_heard_at: last === 0 ? null : isoTime(last) }];
  }

  return {
    /** Takes every event in order, after `changes` has. `wanted`: it is in the range and fits the filter. */
    take([position, recordedAtMs, , , hash]: EventRow, body: EventBody): { place: Place; wanted: boolean } {
      const place = selection.place(position, body, hash);
      const wanted = place === 'inside' && fits(body, filter);
      if (wanted && selection.isLate(body) && ++lateCount <= MOST_NAMED)
        late.push({
          hash,
          origin: name(body.origin),
          made_at: timeText(body.hlc),
          arrived_at: isoTime(recordedAtMs),
          text: describeEvent(body as AnyEvent, changes.nameOf),
        });
      return { place, wanted };
    },
    isLate: selection.isLate,
    finish(): Extent {
      const asksTimes = filter.until === null || !isPosition(filter.until);
      const others = asksTimes ? changes.members().filter((id) => id !== log.origin) : [];
      const losses = lossesIn(log).map(({ position, data }) => statedLoss(position, data));
      return {
        covers: selection.covers(),
        late,
        late_count: lateCount,
        unheard: others.flatMap(unheard),
        ...(losses.length > 0 && { losses }),
      };
    },
  };
}

/** `provenAt`: the last contact that an event proves. A member that the log leaves reachable was heard until the log's end. */
function contactInLog(log: ExtentLog, member: PeerId): Contact & { readonly provenAt: number } {
  const { before } = surroundings(log, { position: log.head });
  const contact = before({ entity: member, types: CONTACTS }).next().value;
  const after = contact?.position ?? (0 as Position);
  const reachable =
    contact !== undefined &&
    before({ entity: member, types: ['peer.unreachable'], after }).next().done === true &&
    before({ types: ['agent.started'], after }).next().done === true;
  const chain = log.chains().find(({ origin, stream }) => origin === member && stream === 'config');
  const provenAt = Math.max(contact ? happenedAt(log, contact) : 0, chain ? timeOf(chain.hlc) : 0);
  return { provenAt, reachable, heardAt: reachable ? (log.recordedAt(log.head) ?? 0) : 0 };
}

export const unheardText = ({ name, last_heard_at }: Unheard): string =>
  `${name} ${last_heard_at === null ? 'has not been heard from' : `was last heard from ${utcText(last_heard_at)}`}, ` +
  'so changes that it made in this period may be missing';

export const lateText = ({ text, origin, made_at, arrived_at }: Extent['late'][number]): string =>
  `${text} (made ${utcText(made_at)} on ${origin}, arrived ${utcText(arrived_at)})`;
