import type { Hlc, Position } from '../events/brand.ts';
import { CATALOGUE } from '../events/catalogue.ts';
import type { AnyEvent } from '../events/envelope.ts';
import type { ReadFilter, Waypoint } from '../events/log/contract.ts';
import { inSlices, type Work } from '../events/slices.ts';
import { type EventMark, markOf } from './event-mark.ts';
import { Fold } from './fold.ts';
import type { Trusts } from './license.ts';

/** A position of this log, or a reading of the hybrid clock; neither: the head. */
export type Moment = { readonly position: Position } | { readonly hlc: Hlc } | undefined;

/** The part of a log that replay reads; an offline copy serves as well as a running agent's. */
export interface EventSource {
  pages(filter: Pick<ReadFilter, 'after' | 'until' | 'types'>): IterableIterator<readonly AnyEvent[]>;
  /** Ends the work when nobody waits for its answer. */
  readonly signal?: AbortSignal | undefined;
  /** Stored states to start from (waypoints.ts). Without them every fold starts at the first event. */
  readonly shortcuts?: {
    /** The waypoints, in order, complete up to a position (default: the head). */
    upTo(position?: Position): Promise<readonly Waypoint[]>;
    /** Undefined when the stored state is damaged. */
    load(waypoint: Waypoint, options: FoldOptions): Promise<Past | undefined>;
  };
  /** Like `foldAt`, but questions about the same moment share the result. They must not change it. */
  at?(moment: Moment): Promise<Past>;
}

export interface FoldOptions {
  readonly trusts?: Trusts | undefined;
  /** Far cheaper. Only the other views of the result are valid. */
  readonly withoutRoutes?: boolean;
  /** The state of an earlier position, which the fold may take over. */
  readonly from?: Past | undefined;
}

const ALL_BUT_ROUTES = Object.entries(CATALOGUE).flatMap(([type, { stream }]) =>
  stream === 'config' && !type.startsWith('route.') ? [type] : [],
);

/** The fold of every event up to a moment. */
export interface Past {
  fold: Fold;
  /** The last row of the log up to the moment, of either stream; 0 when there was none. */
  position: Position;
  /** Newest clock reading of a config event by then. */
  hlc: Hlc | null;
  /** The last config event by then, in the order of the log. */
  last_change: EventMark | null;
  /** Config events folded. */
  events: number;
}

export const beginning = (trusts?: Trusts): Past => ({
  fold: new Fold(undefined, trusts),
  position: 0 as Position,
  hlc: null,
  last_change: null,
  events: 0,
});

export const isBy = (event: Pick<AnyEvent, 'position' | 'hlc'>, moment: Moment): boolean =>
  moment === undefined ||
  ('position' in moment ? event.position <= moment.position : event.hlc <= moment.hlc);

/**
 * Events after a position up to a moment, a page at a time: constant memory however long the log. Local events come too,
 * and the fold skips them: that is cheaper than having the database look into every row.
 */
export function* pagesAfter(
  log: EventSource,
  position: Position,
  moment?: Moment,
  waypoints: readonly Waypoint[] = [],
): Generator<readonly AnyEvent[], void, void> {
  if (moment === undefined || 'position' in moment) {
    yield* log.pages({ after: position, ...(moment && { until: moment.position }) });
    return;
  }
  // An old event of another peer can arrive at any later position. Waypoints tell which stretches have none.
  let after = position;
  for (const end of [...waypoints.filter((one) => one.position > position), undefined]) {
    if (end === undefined || end.oldest <= moment.hlc)
      for (const page of log.pages({ after, ...(end && { until: end.position }) }))
        yield page.filter((event) => isBy(event, moment));
    after = end?.position ?? after;
  }
}

/** Folds `pages`, which lead from `past` to `moment`, into `past`. */
export function* advance(
  log: EventSource,
  past: Past,
  moment: Moment,
  pages: Iterable<readonly AnyEvent[]>,
): Work<Past> {
  let last: AnyEvent | undefined;
  for (const page of pages) {
    for (const event of page) {
      past.position = event.position;
      if (!past.fold.apply(event)) continue;
      past.events += 1;
      last = event;
      if (past.hlc === null || event.hlc > past.hlc) past.hlc = event.hlc;
    }
    yield;
  }
  if (last !== undefined) past.last_change = markOf(last);
  // A fork came to light: the events that it excludes can only be left out by starting again.
  while (past.fold.outdated) {
    past.fold = new Fold(past.fold.forks, past.fold.trusts);
    for (const page of pagesAfter(log, 0 as Position, { position: past.position })) {
      for (const event of page) if (isBy(event, moment)) past.fold.apply(event);
      yield;
    }
  }
  return past;
}

/** The waypoints, and the last of them that holds no event later than the moment. */
async function locate(log: EventSource, moment: Moment) {
  const waypoints =
    (await log.shortcuts?.upTo(moment && 'position' in moment ? moment.position : undefined)) ?? [];
  const start = waypoints.findLast(({ position, newest }) => isBy({ position, hlc: newest }, moment));
  return { waypoints, start };
}

/** The views at a moment, on a fold of their own. Starts at the nearest waypoint. */
export async function foldAt(log: EventSource, moment: Moment, options: FoldOptions = {}): Promise<Past> {
  const { from, trusts, withoutRoutes } = options;
  const { waypoints, start } = await locate(log, moment);
  const isNearer = start !== undefined && start.position > (from?.position ?? 0);
  const past = (isNearer ? await log.shortcuts?.load(start, options) : from) ?? beginning(trusts);
  const source: EventSource = withoutRoutes
    ? { pages: (filter) => log.pages({ ...filter, types: ALL_BUT_ROUTES }) }
    : log;
  return inSlices(
    advance(source, past, moment, pagesAfter(source, past.position, moment, waypoints)),
    log.signal,
  );
}

/** The views at a moment, for reading only. */
export const pastAt = (log: EventSource, moment: Moment): Promise<Past> =>
  log.at?.(moment) ?? foldAt(log, moment);

/** Visits the events that had happened by `to` and not yet by `from`. */
export async function eachBetween(
  log: EventSource,
  from: NonNullable<Moment>,
  to: NonNullable<Moment>,
  visit: (event: AnyEvent) => void,
): Promise<void> {
  const { waypoints, start } = await locate(log, from);
  const after = 'position' in from ? from.position : (start?.position ?? (0 as Position));
  function* visiting(): Work {
    for (const page of pagesAfter(log, after, to, waypoints)) {
      for (const event of page) if (!isBy(event, from)) visit(event);
      yield;
    }
  }
  await inSlices(visiting(), log.signal);
}
