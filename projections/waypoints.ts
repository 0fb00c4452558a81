import type { Hlc, Position } from '../events/brand.ts';
import type { Clock } from '../events/clock.ts';
import { ZERO_HLC } from '../events/hlc.ts';
import type { Log, Waypoint } from '../events/log/contract.ts';
import { calling, inSlices, nextSlice, type Work } from '../events/slices.ts';
import { FOLD_VERSION, Fold } from './fold.ts';
import type { Trusts } from './license.ts';
import {
  advance,
  beginning,
  type EventSource,
  type FoldOptions,
  foldAt,
  type Moment,
  type Past,
  pagesAfter,
} from './past.ts';
import { packInTurns, unpack } from './snapshot.ts';
import { linesOf } from './snapshot-codec.ts';

/** Events between two waypoints, at least: 5,000 fold in about 25 ms. */
const SPACING = 5_000;
/** Large states are stored more rarely, so that waypoints add at most this much to an event's 900 bytes. */
const BYTES_AN_EVENT = 80;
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
export interface Waypoints extends Required<Omit<EventSource, 'signal'>> {
  /** Call when the log has grown. */
  keepUp(): void;
  /** Drops every waypoint; they are written again. */
  clear(): void;
}

export function createWaypoints(deps: {
  readonly log: Pick<Log, 'pages' | 'head' | 'waypoints' | 'writes'>;
  readonly clock: Pick<Clock, 'after'>;
  readonly trusts?: Trusts;
  /** False once the log may be closed. */
  readonly isRunning: () => boolean;
  readonly onProblem: (reason: string) => void;
}): Waypoints {
  const { log, clock, trusts, isRunning, onProblem } = deps;
  let known: Waypoint[] | undefined;
  /** Questions share the step under way. It gives its state to the next one, or undefined when it has failed. */
  let step: Promise<Past | undefined> | undefined;
  let checkAt = MOST_BEHIND;
  let shared: { readonly key: string; readonly past: Promise<Past> } | undefined;

  const list = (): Waypoint[] => (known ??= [...log.waypoints.list(FOLD_VERSION)]);
  const nextDue = (): Position => {
    const { position = 0, bytes = 0 } = list().at(-1) ?? {};
    return (position + Math.max(SPACING, Math.ceil(bytes / BYTES_AN_EVENT))) as Position;
  };
  const write = <T>(run: () => T): Promise<T> => log.writes.run(calling(run));
  const report = (what: string, error: unknown): undefined => {
    if (isRunning()) onProblem(`${what} (${error instanceof Error ? error.message : String(error)})`);
  };

  async function load({ position }: Waypoint, options: FoldOptions = {}): Promise<Past | undefined> {
    try {
      const lines = linesOf(await unpack(log.waypoints.state(position) ?? new Uint8Array()));
      const summary = JSON.parse(lines.next().value ?? '') as Omit<Past, 'fold'>;
      const wanted = options.withoutRoutes ? [lines.next().value ?? ''].values() : lines;
      return { ...summary, fold: await inSlices(Fold.decoding(wanted, options.trusts)) };
    } catch (error) {
      return report(`waypoint ${position} is unusable; 'arctic replay --rebuild' replaces it`, error);
    }
  }

  async function writeNext(held: Past | undefined): Promise<Past | undefined> {
    const waypoints = list();
    const last = waypoints.at(-1);
    const kept = last && FOLD_VERSION;
    while (isRunning() && (await write(() => log.waypoints.dropOne(kept)))) await nextSlice();
    const past = (held?.position === last?.position ? held : last && (await load(last))) ?? beginning();
    const position = nextDue();
    let oldest: Hlc | undefined;
    let newest = last?.newest ?? ZERO_HLC;
    function* measured() {
      for (const page of pagesAfter(log, past.position, { position })) {
        for (const { hlc } of page) {
          if (oldest === undefined || hlc < oldest) oldest = hlc;
          if (hlc > newest) newest = hlc;
        }
        yield page;
      }
    }
    const { fold, ...summary } = await inSlices(advance(log, past, { position }, measured()));
    function* pieces() {
      yield `${JSON.stringify(summary)}\n`;
      yield* fold.encodeInTurns();
    }
    const state = await packInTurns(pieces(), () => isRunning() && known === waypoints);
    if (state === undefined) return undefined;
    const waypoint = { position, oldest: oldest ?? ZERO_HLC, newest, bytes: state.length };
    await write(() => log.waypoints.put(FOLD_VERSION, waypoint, state));
    waypoints.push(waypoint);
    return past;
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

  const source = { pages: (filter) => log.pages(filter), shortcuts: { upTo, load } } satisfies EventSource;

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
      await upTo();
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
      known = [];
      shared = undefined;
      void Promise.resolve(step).then(catchUp);
    },
  };
}
