/**
 * The start for a state by the time of making. A waypoint of the log serves as long as changes arrived roughly in the order of their
 * making. They did not on a host that joined later or was cut off for long: its own newer events come first, and then one origin's
 * history after the other. For such stretches a second series holds states in the order of making.
 */

import type { StoredEvent } from '../../events/envelope.ts';
import type { Waypoint } from '../../events/log/contract.ts';
import { countOf, pagesOf, type Run } from '../../events/time/two-times.ts';
import { inSlices } from '../../src/scheduling/slices.ts';
import type { Hlc, Position } from '../../src/vocabulary/brand.ts';
import {
  advance,
  beginning,
  cutAt,
  type EventSource,
  type FoldOptions,
  missingIn,
  type Past,
} from '../history/past.ts';
import { type Series, type SeriesDeps, spacingAfter } from './waypoint-series.ts';

const PAGE = 256;

/** The events of these runs by their clock readings. */
function* inOrderOfMaking(log: EventSource, runs: readonly Run[]): Generator<StoredEvent, undefined> {
  const heads = runs.map((run) => {
    const rest = (function* () {
      for (const page of pagesOf(log, [run])) yield* page;
    })();
    return { rest, next: rest.next().value };
  });
  for (;;) {
    let first: (typeof heads)[number] | undefined;
    for (const head of heads) if (head.next && (!first?.next || head.next.hlc < first.next.hlc)) first = head;
    if (!first?.next) return;
    yield first.next;
    first.next = first.rest.next().value;
  }
}

function* take(events: Iterator<StoredEvent, undefined>, count: number): Generator<readonly StoredEvent[]> {
  for (let left = count; left > 0; left -= PAGE)
    yield Array.from({ length: Math.min(PAGE, left) }).flatMap(() => events.next().value ?? []);
}

export function createTimeWaypoints(
  deps: Pick<SeriesDeps, 'report'> & {
    readonly log: EventSource;
    readonly byPosition: Series;
    /** The waypoints of the log, complete up to a position. */
    readonly upTo: (position: Position) => Promise<readonly Waypoint[]>;
    /** The position of each is its number of changes. */
    readonly byTime: Series;
  },
) {
  const { log, byPosition, byTime, report } = deps;
  /** One writer at a time, so that questions about near times share its work. */
  let writing: Promise<unknown> = Promise.resolve();

  /** The waypoint of either series that has the most changes and none made later. */
  async function nearest(hlc: Hlc) {
    const { runs, position } = cutAt(log, { hlc });
    const fits = ({ newest }: Waypoint): boolean => newest <= hlc;
    const inLog = (await deps.upTo(position)).findLast(fits);
    const inTime = byTime.list().findLast(fits);
    const isNear = position - (inLog?.position ?? 0) < 2 * spacingAfter(inLog);
    const held = inLog && !isNear ? countOf(cutAt(log, inLog).runs) : 0;
    const [series, waypoint, count] =
      !isNear && inTime && inTime.position > held
        ? [byTime, inTime, inTime.position]
        : [byPosition, inLog, held];
    return {
      runs,
      waypoint,
      isFar: !isNear && countOf(runs) - count >= 2 * spacingAfter(waypoint),
      load: async (options?: FoldOptions) => waypoint && series.load(waypoint, options),
    };
  }

  async function writeUpTo(hlc: Hlc): Promise<void> {
    const into = byTime.list();
    await byTime.prune();
    const { runs, waypoint, isFar, load } = await nearest(hlc);
    if (!isFar) return;
    const past = (await load()) ?? beginning();
    const missing = missingIn(past, runs);
    const events = inOrderOfMaking(log, missing);
    let spacing = spacingAfter(waypoint);
    for (let left = countOf(missing); left >= spacing;) {
      await inSlices(advance(log, past, take(events, spacing)));
      left -= spacing;
      // The events past a fork do not count.
      if (into.some(({ position }) => position === past.events)) continue;
      const written = await byTime.put(into, past.events as Position, past);
      if (written === undefined) return;
      spacing = spacingAfter(written);
    }
  }

  function prepare(hlc: Hlc): Promise<unknown> {
    writing = writing
      .then(() => writeUpTo(hlc))
      .catch((error: unknown) => report('could not write a waypoint', error));
    return writing;
  }

  return {
    prepare,
    async startFor(hlc: Hlc, options: FoldOptions): Promise<Past | undefined> {
      const start = await nearest(hlc);
      if (!start.isFar) return start.load(options);
      await prepare(hlc);
      return (await nearest(hlc)).load(options);
    },
  };
}
