import type { Hlc, Position } from '../events/brand.ts';
import { ZERO_HLC } from '../events/hlc.ts';
import type { Log, Waypoint } from '../events/log/contract.ts';
import { FOLD_VERSION, Fold } from './fold.ts';
import type { Trusts } from './license.ts';
import { advance, beginning, type EventSource, type Past, pagesAfter, turn } from './past.ts';
import { packInTurns, unpack } from './snapshot.ts';

/** Events between two waypoints, at least: 5,000 fold in about 25 ms. */
const SPACING = 5_000;
/** Large states are stored more rarely, so that waypoints add at most this much to an event's 900 bytes. */
const BYTES_AN_EVENT = 20;
/** Questions write the waypoints that they need. Unasked, the agent writes them when it is this far behind: 0.5 s of folding. */
const MOST_BEHIND = 100_000;

/** A log with stored states along it, so that a past state costs the same however long the log is. */
export interface Waypoints extends Required<EventSource> {
  /** Call when the log has grown. */
  keepUp(): void;
  /** Drops every waypoint; they are written again when needed. */
  clear(): void;
}

export function createWaypoints(deps: {
  readonly log: Pick<Log, 'pages' | 'head' | 'waypoints'>;
  /** False once the log may be closed. */
  readonly isRunning: () => boolean;
  readonly onProblem: (reason: string) => void;
}): Waypoints {
  const { log, isRunning, onProblem } = deps;
  let known: Waypoint[] | undefined;
  /** Questions share the step under way. It gives its state to the next one, or undefined when it has failed. */
  let step: Promise<Past | undefined> | undefined;
  let checkedAt = 0;

  const list = (): Waypoint[] => (known ??= [...log.waypoints.list(FOLD_VERSION)]);
  const nextDue = (): Position => {
    const { position = 0, bytes = 0 } = list().at(-1) ?? {};
    return (position + Math.max(SPACING, Math.ceil(bytes / BYTES_AN_EVENT))) as Position;
  };
  const report = (what: string, error: unknown): undefined => {
    if (isRunning()) onProblem(`${what} (${error instanceof Error ? error.message : String(error)})`);
  };

  function load({ position }: Waypoint, trusts?: Trusts): Past | undefined {
    try {
      const text = unpack(log.waypoints.state(position) ?? new Uint8Array());
      if (text === undefined) throw new Error('its checksum is wrong');
      const end = text.indexOf('\n');
      const summary = JSON.parse(text.toString('utf8', 0, end)) as Omit<Past, 'fold'>;
      return { ...summary, fold: Fold.decode(text.subarray(end + 1), trusts) };
    } catch (error) {
      return report(`waypoint ${position} is unusable; 'arctic replay --rebuild' replaces it`, error);
    }
  }

  async function writeNext(held: Past | undefined): Promise<Past | undefined> {
    const waypoints = list();
    const last = waypoints.at(-1);
    const past = (held?.position === last?.position ? held : last && load(last)) ?? beginning();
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
    const { fold, ...summary } = await advance(log, past, { position }, measured());
    function* pieces() {
      yield `${JSON.stringify(summary)}\n`;
      yield* fold.encodeInTurns();
    }
    const state = await packInTurns(pieces(), () => isRunning() && known === waypoints);
    if (state === undefined) return undefined;
    const waypoint = { position, oldest: oldest ?? ZERO_HLC, newest, bytes: state.length };
    log.waypoints.put(FOLD_VERSION, waypoint, state);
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

  return {
    pages: (filter) => log.pages(filter),
    shortcuts: { upTo, load },
    keepUp() {
      if (log.head - checkedAt < MOST_BEHIND) return;
      checkedAt = log.head;
      // Outside the tick of the append.
      turn()
        .then(() => upTo())
        .catch((error: unknown) => report('could not read the waypoints', error));
    },
    clear() {
      log.waypoints.clear();
      known = undefined;
    },
  };
}
