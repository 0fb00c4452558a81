import type { Log, Waypoint } from '../../events/log/contract.ts';
import { inSlices, type Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import type { Clock } from '../../src/vocabulary/clock.ts';
import { endOfMs, timeOf } from '../../src/vocabulary/time/hlc.ts';
import type { Trusts } from '../folds/license.ts';
import {
  advance,
  beginning,
  type EventSource,
  type FoldOptions,
  foldAt,
  type Moment,
  type Past,
  pagesAfter,
} from '../history/past.ts';
import { createTimeWaypoints } from './time-waypoints.ts';
import { createSeries, spacingAfter } from './waypoint-series.ts';

/** Questions write the waypoints that they need. Unasked, the agent writes them when it is this far behind: 0.1 s of folding. */
const MOST_BEHIND = 20_000;
/** Lets a burst of changes pass first. */
const UNASKED_AFTER_MS = 10_000;
/** More events than this in that time are a burst. A second state beside it would add 60 MB at 50,000 routes. */
const BURST = 2_000;
/** A rollback and the console ask several questions about one moment. */
const SHARED_MS = 3_000;

/** Builds the rows of the routes, which the first reader would otherwise build in one turn. */
function* withRows(past: Past): Work<Past> {
  for (const { id } of past.fold.services.list()) {
    past.fold.routes.ofService(id);
    yield;
  }
  return past;
}

/** A log with stored states along it, so that a past state costs the same however long the log is. */
export interface Waypoints extends Required<Omit<EventSource, 'signal' | 'claimsUpTo'>> {
  /** Call when the log has grown. */
  keepUp(): void;
  /** Drops every waypoint; they are written again. */
  clear(): void;
}

export type WaypointLog = Pick<
  Log,
  'stored' | 'chain' | 'chains' | 'head' | 'waypoints' | 'timeWaypoints' | 'writes'
>;

export function createWaypoints(deps: {
  readonly log: WaypointLog;
  readonly clock: Pick<Clock, 'after'>;
  readonly trusts?: Trusts;
  /** False once the log may be closed. */
  readonly isRunning: () => boolean;
  readonly onProblem: (reason: string) => void;
}): Waypoints {
  const { log, clock, trusts, isRunning, onProblem } = deps;
  /** Questions share the step under way. It gives its state to the next one, or undefined when it has failed. */
  let step: Promise<Past | undefined> | undefined;
  let checkAt = MOST_BEHIND;
  let shared: { readonly key: string; readonly past: Promise<Past> } | undefined;

  const report = (what: string, error: unknown): undefined => {
    if (isRunning()) onProblem(`${what} (${error instanceof Error ? error.message : String(error)})`);
  };
  const seriesDeps = { writes: log.writes, isRunning, report };
  const byPosition = createSeries(log.waypoints, seriesDeps);
  const byTime = createSeries(log.timeWaypoints, seriesDeps);
  const inTime = createTimeWaypoints({ log, byPosition, upTo, byTime, report });
  const { list } = byPosition;
  const nextDue = (): Position => ((list().at(-1)?.position ?? 0) + spacingAfter(list().at(-1))) as Position;

  async function writeNext(held: Past | undefined): Promise<Past | undefined> {
    const waypoints = list();
    const last = waypoints.at(-1);
    await byPosition.prune();
    const past =
      (held?.position === last?.position ? held : last && (await byPosition.load(last))) ?? beginning();
    const position = nextDue();
    await inSlices(advance(log, past, pagesAfter(log, past.position, position)));
    return (await byPosition.put(waypoints, position, past)) && past;
  }

  async function upTo(position = log.head): Promise<readonly Waypoint[]> {
    let held: Past | undefined;
    while (isRunning() && nextDue() <= Math.min(position, log.head)) {
      step ??= writeNext(held)
        .catch((error: unknown) => report('could not write a waypoint', error))
        .finally(() => {
          step = undefined;
        });
      held = await step;
      if (held === undefined) break;
    }
    return [...list()];
  }

  async function startFor(moment: Moment, options: FoldOptions): Promise<Past | undefined> {
    if (moment !== undefined && 'hlc' in moment) return inTime.startFor(moment.hlc, options);
    const until = moment?.position ?? log.head;
    const start = (await upTo(until)).findLast(({ position }) => position <= until);
    return start && start.position > (options.from?.position ?? 0)
      ? byPosition.load(start, options)
      : options.from;
  }

  const source: Omit<Waypoints, 'at' | 'keepUp' | 'clear'> = {
    stored: (filter) => log.stored(filter),
    chain: (...place) => log.chain(...place),
    chains: () => log.chains(),
    startFor,
  };

  function forgetLater(key: string): void {
    clock.after(SHARED_MS, () => {
      if (shared?.key === key) shared = undefined;
    });
  }

  function at(moment: Moment = { position: log.head }): Promise<Past> {
    // A new event can belong to any earlier time.
    const key = 'position' in moment ? `${Math.min(moment.position, log.head)}` : `${moment.hlc} ${log.head}`;
    if (shared?.key !== key) {
      const fixed = 'position' in moment ? { position: Number(key) as Position } : moment;
      shared = {
        key,
        past: foldAt(source, fixed, { trusts })
          .then((past) => inSlices(withRows(past)))
          .finally(() => forgetLater(key)),
      };
    }
    return shared.past;
  }

  async function catchUp(): Promise<void> {
    checkAt = log.head + MOST_BEHIND;
    try {
      const [first] = await upTo();
      // On a host that joined later, the first waypoint already has an event that is newer than the history it received.
      if (first) await inTime.prepare(endOfMs(Math.max(0, timeOf(first.newest) - 1)));
      if (nextDue() > log.head) checkAt = Math.max(nextDue(), (list().at(-1)?.position ?? 0) + MOST_BEHIND);
    } catch (error) {
      report('could not read the waypoints', error);
    }
  }

  function catchUpAfterBurst(): void {
    const { head } = log;
    clock.after(UNASKED_AFTER_MS, () => (log.head - head < BURST ? catchUp() : catchUpAfterBurst()));
  }

  return {
    ...source,
    at,
    keepUp() {
      if (log.head < checkAt) return;
      checkAt = Number.POSITIVE_INFINITY;
      catchUpAfterBurst();
    },
    clear() {
      byPosition.clear();
      byTime.clear();
      shared = undefined;
      void Promise.resolve(step).then(catchUp);
    },
  };
}
