import { CATALOGUE } from '../../events/catalogue.ts';
import type { StoredEvent } from '../../events/envelope.ts';
import type { LogReader, ReadFilter } from '../../events/log/contract.ts';
import type { Claim } from '../../events/roles/claims.ts';
import { type ChainLog, lastOfChain, pagesOf, type Run } from '../../events/time/two-times.ts';
import { inSlices, type Work } from '../../src/scheduling/slices.ts';
import type { Hlc, Position } from '../../src/vocabulary/brand.ts';
import { Fold } from '../fold.ts';
import type { Trusts } from '../folds/license.ts';
import { type EventMark, markOf } from './event-mark.ts';

/** A position of this log, or a reading of the hybrid clock; neither: the head. */
export type Moment = { readonly position: Position } | { readonly hlc: Hlc } | undefined;

/** The part of a log that replay reads; an offline copy serves as well as a running agent's. */
export interface EventSource extends ChainLog {
  stored(filter: Pick<ReadFilter, 'after' | 'until' | 'types'>): IterableIterator<readonly StoredEvent[]>;
  /** A fold that has the claims from its start need not judge the roles again at each of them. */
  claimsUpTo?(position: Position | undefined): readonly Claim[];
  /** Ends the work when nobody waits for its answer. */
  readonly signal?: AbortSignal | undefined;
  /** A state with no event after the moment, from the waypoints (waypoints.ts). Without them every fold starts at the first event. */
  startFor?(moment: Moment, options: FoldOptions): Promise<Past | undefined>;
  /** Like `foldAt`, but questions about the same moment share the result. They must not change it. */
  at?(moment: Moment): Promise<Past>;
}

/** Most events of a log are local, and no fold reads those. The positions of its states are those of their last changes. */
export const changesIn = (log: Pick<LogReader, 'chain' | 'chains' | 'stored' | 'claims'>): EventSource => ({
  claimsUpTo: log.claims,
  chain: log.chain,
  chains: log.chains,
  stored: (filter) => log.stored({ ...filter, stream: 'config' }),
});

export interface FoldOptions {
  readonly trusts?: Trusts | undefined;
  /** For a position. Far cheaper. Only the other views of the result are valid. */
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

export const beginning = (trusts?: Trusts, claims?: readonly Claim[]): Past => ({
  fold: new Fold(claims, trusts),
  position: 0 as Position,
  hlc: null,
  last_change: null,
  events: 0,
});

const isBy = (event: Pick<StoredEvent, 'position' | 'hlc'>, moment: Moment): boolean =>
  moment === undefined ||
  ('position' in moment ? event.position <= moment.position : event.hlc <= moment.hlc);

/**
 * Events after a position, a page at a time: constant memory however long the log. Local events come too, and the fold skips them:
 * that is cheaper than having the database look into every row.
 */
export const pagesAfter = (log: Pick<EventSource, 'stored'>, after: Position, until?: Position) =>
  log.stored({ after, ...(until !== undefined && { until }) });

/** The beginning of each `config` chain up to a moment, and the last row of the log up to it. */
export function cutAt(
  log: ChainLog,
  moment: NonNullable<Moment>,
): { runs: readonly Run[]; position: Position } {
  const ends = log
    .chains()
    .flatMap(
      ({ origin, stream, seq }) =>
        lastOfChain(log, { origin, after: 0, until: seq }, (event) => isBy(event, moment), stream) ?? [],
    );
  return {
    runs: ends.flatMap(({ origin, stream, seq }) =>
      stream === 'config' ? [{ origin, after: 0, until: seq }] : [],
    ),
    position: Math.max(0, ...ends.map(({ position }) => position)) as Position,
  };
}

/** The events of these runs that a state lacks. */
export const missingIn = ({ fold }: Past, runs: readonly Run[]): readonly Run[] =>
  runs
    .map((run) => ({ ...run, after: fold.lastSeqOf(run.origin) }))
    .filter(({ after, until }) => after < until);

/** Folds `pages` into `past`. They may come in any order that keeps each chain in its own. */
export function* advance(
  log: Pick<EventSource, 'stored'>,
  past: Past,
  pages: Iterable<readonly StoredEvent[]>,
): Work<Past> {
  let last: StoredEvent | undefined;
  for (const page of pages) {
    past.fold.foresee(page);
    for (const event of page) {
      if (event.position > past.position) past.position = event.position;
      if (!past.fold.apply(event)) continue;
      past.events += 1;
      if (event.position > ((last ?? past.last_change)?.position ?? 0)) last = event;
      if (past.hlc === null || event.hlc > past.hlc) past.hlc = event.hlc;
    }
    yield;
  }
  if (last !== undefined) past.last_change = markOf(last);
  // A fork or a limit came to light: the events that it excludes can only be left out by starting again.
  while (past.fold.outdated) {
    const old = past.fold;
    past.fold = new Fold(old.claims, old.trusts);
    for (const page of pagesAfter(log, 0 as Position, past.position)) {
      for (const event of page) if (old.hasMet(event)) past.fold.apply(event);
      yield;
    }
  }
  return past;
}

/** The views at a moment, on a fold of their own. Starts at the nearest waypoint. */
export async function foldAt(log: EventSource, moment: Moment, options: FoldOptions = {}): Promise<Past> {
  const claims = () => (moment && 'hlc' in moment ? undefined : log.claimsUpTo?.(moment?.position));
  const past =
    (log.startFor ? await log.startFor(moment, options) : options.from) ??
    beginning(options.trusts, claims());
  if (moment !== undefined && 'hlc' in moment) {
    // An old event of another peer can be at any position, so the chains are read.
    const { runs, position } = cutAt(log, moment);
    await inSlices(advance(log, past, pagesOf(log, missingIn(past, runs))), log.signal);
    return { ...past, position };
  }
  const source: Pick<EventSource, 'stored'> = options.withoutRoutes
    ? { stored: (filter) => log.stored({ ...filter, types: ALL_BUT_ROUTES }) }
    : log;
  return inSlices(advance(source, past, pagesAfter(source, past.position, moment?.position)), log.signal);
}

/** The views at a moment, for reading only. */
export const pastAt = (log: EventSource, moment: Moment): Promise<Past> =>
  log.at?.(moment) ?? foldAt(log, moment);

/** Visits the changes that one state has and the other lacks. */
export function* eachBetween(log: ChainLog, from: Past, to: Past, visit: (event: StoredEvent) => void): Work {
  const origins = new Set(log.chains().map(({ origin }) => origin));
  const runs = [...origins].map((origin) => ({ origin, after: 0, until: to.fold.lastSeqOf(origin) }));
  for (const page of pagesOf(log, missingIn(from, runs))) {
    for (const event of page) visit(event);
    yield;
  }
}
