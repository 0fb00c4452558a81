/** One table of stored states: its list, and the packing and unpacking of a state. */

import type { Waypoint, WaypointStore, WriteQueue } from '../../events/log/contract.ts';
import { calling, inSlices, nextSlice } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { ZERO_HLC } from '../../src/vocabulary/time/hlc.ts';
import { FOLD_VERSION, Fold } from '../fold.ts';
import type { FoldOptions, Past } from '../history/past.ts';
import { packInTurns, unpack } from './snapshot.ts';
import { linesOf } from './snapshot-codec.ts';

/** Events between two waypoints, at least: 5,000 fold in about 25 ms. */
const SPACING = 5_000;
/** Large states are stored more rarely, so that a series adds at most this much to an event's 900 bytes. */
const BYTES_AN_EVENT = 80;

/** Events from a waypoint to the next. */
export const spacingAfter = (waypoint: Waypoint | undefined): number =>
  Math.max(SPACING, Math.ceil((waypoint?.bytes ?? 0) / BYTES_AN_EVENT));

export interface SeriesDeps {
  readonly writes: WriteQueue;
  /** False once the log may be closed. */
  readonly isRunning: () => boolean;
  readonly report: (what: string, error: unknown) => undefined;
}

export type Series = ReturnType<typeof createSeries>;

export function createSeries(store: WaypointStore, { writes, isRunning, report }: SeriesDeps) {
  let known: Waypoint[] | undefined;
  /** Another array after `clear`. */
  const list = (): Waypoint[] => (known ??= [...store.list(FOLD_VERSION)]);
  const write = <T>(run: () => T): Promise<T> => writes.run(calling(run));
  return {
    list: (): readonly Waypoint[] => list(),

    /** Undefined when the stored state is damaged. */
    async load({ position }: Waypoint, options: FoldOptions = {}): Promise<Past | undefined> {
      try {
        const lines = linesOf(await unpack(store.state(position) ?? new Uint8Array()));
        const summary = JSON.parse(lines.next().value ?? '') as Omit<Past, 'fold'>;
        const wanted = options.withoutRoutes ? [lines.next().value ?? ''].values() : lines;
        return { ...summary, fold: await inSlices(Fold.decoding(wanted, options.trusts)) };
      } catch (error) {
        return report(`waypoint ${position} is unusable; 'arctic replay --rebuild' replaces it`, error);
      }
    },

    /** Drops the rows of other fold versions, and all rows after `clear`. */
    async prune(): Promise<void> {
      const kept = list().length > 0 ? FOLD_VERSION : undefined;
      while (isRunning() && (await write(() => store.dropOne(kept)))) await nextSlice();
    },

    /** Stores nothing if the agent stops, or if `list` has given another array than `into` meanwhile. */
    async put(
      into: readonly Waypoint[],
      position: Position,
      { fold, ...summary }: Past,
    ): Promise<Waypoint | undefined> {
      function* pieces() {
        yield `${JSON.stringify(summary)}\n`;
        yield* fold.encodeInTurns();
      }
      const waypoints = list();
      const state = await packInTurns(pieces(), () => isRunning() && known === into);
      if (state === undefined || waypoints !== into) return undefined;
      const waypoint = { position, newest: summary.hlc ?? ZERO_HLC, bytes: state.length };
      await write(() => store.put(FOLD_VERSION, waypoint, state));
      waypoints.splice(waypoints.findLastIndex((one) => one.position < position) + 1, 0, waypoint);
      return waypoint;
    },

    clear(): void {
      known = [];
    },
  };
}
