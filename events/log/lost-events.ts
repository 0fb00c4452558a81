/** The record of local events that this host signed for a witness, and no longer has. */
import type { PeerId, Position } from '../../src/vocabulary/brand.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { AnyNewEvent, ArcticEvent } from '../envelope.ts';
import type { LogReader } from './contract.ts';
import { type LocalChain, lastLocal, localEvent } from './local-chain.ts';

/** The first event after a restore, and after a rewind. The host then refuses changes until `log.resumed`. */
export const REPLACES_LOG: readonly string[] = ['log.restored', 'log.rewound'];

export type Loss = ArcticEvent<'log.lost'>;

/** In the order in which they were found. */
export const lossesIn = (log: Pick<LogReader, 'pages'>, after = 0 as Position): readonly Loss[] =>
  [...log.pages({ types: ['log.lost'], after })].flat().filter((event) => event.type === 'log.lost');

/** This host's own signature under a history that its log does not continue. */
export interface Contradiction {
  readonly witness: PeerId;
  readonly note: string;
  /** Of the lost checkpoint. The size is unknown if the note only admits an earlier loss. */
  readonly time: number;
  readonly size: number | undefined;
}

/** A new run may first append the summary of a flapping peer, and a rewind its reason. */
const LOOK_AHEAD = 2;

/**
 * The event that records a loss; undefined if the log has recorded it. A hash does not tell where two histories part, so the
 * times do: the log has kept its events up to the lost checkpoint's time, and the next one is the first after the loss.
 */
export function decideLoss(
  log: LocalChain & Pick<LogReader, 'recordedAt' | 'pages'>,
  { witness, note, time, size }: Contradiction,
  now: number,
): AnyNewEvent | undefined {
  const recordedAt = (event: { readonly position: Position }): number =>
    log.recordedAt(event.position) ?? now;
  const kept = lastLocal(log, (event) => recordedAt(event) <= time);
  const [last, next] = [localEvent(log, kept), log.chain(log.origin, 'local', kept + 1, LOOK_AHEAD)];
  const begins = next.find(({ type }) => REPLACES_LOG.includes(type) || type === 'agent.started');
  const witnessed_at = isoTime(time);
  // Each witness holds another checkpoint of one lost history, and a hostile one may show all that it has ever got.
  const isRecorded = lossesIn(log).some(
    (loss) =>
      loss.data.kept === kept ||
      loss.data.witnessed_at === witnessed_at ||
      (time < recordedAt(loss) && (begins === undefined || loss.data.from === null)),
  );
  if (isRecorded) return undefined;
  const isAltered = size !== undefined && size <= kept;
  return {
    type: 'log.lost',
    entity: log.origin,
    data: {
      restored: !isAltered && begins !== undefined && REPLACES_LOG.includes(begins.type),
      kept,
      count: size === undefined || isAltered ? 1 : size - kept,
      from: last === undefined || isAltered ? null : isoTime(recordedAt(last)),
      until: isoTime(Math.max(time, next[0] === undefined ? now : recordedAt(next[0]))),
      witness,
      witnessed_at,
      note,
    },
  };
}
