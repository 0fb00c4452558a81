/** The recent changes of the configuration, as one host received them. */

import type { Entry, StoredEvent } from '../../events/envelope.ts';
import { isChecked } from '../../events/gate/gate.ts';
import type { ReadFilter } from '../../events/log/contract.ts';
import type { NameOf } from '../../events/text/describe.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { Fold } from '../fold.ts';
import { applyChange } from './change.ts';
import { eventAt, type History, isDefaultOfNewRoutes, type LifeEvent, lifeEvent } from './life.ts';
import { type Contested, createRemarks } from './remarks.ts';
import { impliedPages } from './service-events.ts';
import { mayChangeSites, siteChangesIn } from './site-changes.ts';

/** Entries of the list. */
const MOST = 50;
/** Earlier events of a thing that are folded to find the values an event replaced. */
const MOST_EARLIER = 256;
/** Events that share one tally, and the tallies kept: 3 MB at most. */
const BLOCK = 1_024;
const MOST_BLOCKS = 1_024;
/** Once the list is full, the count stops after this many events: a new peer receives a whole history within the hour. */
const MOST_COUNTED = 2 * BLOCK;

/** Tells one event with the values it replaced, unless the thing has too long a past. */
export function tellChange(log: History, stored: StoredEvent, nameOf: NameOf): LifeEvent {
  const event = log.check(stored);
  if (!isChecked(event)) return lifeEvent(log, stored, nameOf);
  const past = { stream: 'config', until: (event.position - 1) as Position } as const;
  const earlier = log.read({ ...past, entity: event.entity, limit: MOST_EARLIER });
  if (earlier.length === MOST_EARLIER) return lifeEvent(log, event, nameOf);
  const service =
    'service_id' in event.data ? log.read({ ...past, entity: String(event.data.service_id), limit: 1 }) : [];
  const fold = new Fold(log.claims());
  const id = 'service_id' in event.data ? String(event.data.service_id) : event.entity;
  const implied = id.startsWith('svc_')
    ? impliedPages(log, { entity: id, types: ['service.created', 'service.updated'] })
    : [];
  for (const one of [...implied].flat()) if (one.position < event.position) fold.apply(one);
  for (const one of [...service, ...earlier]) fold.apply(one);
  return lifeEvent(log, event, nameOf, applyChange(fold, event));
}

const isChange = ({ stream, type }: StoredEvent): boolean =>
  stream === 'config'
    ? !type.startsWith('cluster.lock_') && type !== 'change.explained'
    : ['log.restored', 'log.rewound', 'log.lost', 'agent.started', 'agent.configured'].includes(type);

/** A limited member's own bootstrap changes nothing in the cluster that it joins. */
export const isOfJoining = (entry: Entry): boolean => !isChecked(entry) && entry.reason === 'joining';

/** The changes in a stretch of the log. A run is a series of events of one type and request. */
interface Tally {
  count: number;
  /** The newest runs, each with the position of its newest event. */
  readonly runs: { readonly position: Position; events: number }[];
  /** Type and request at both ends, where a run may continue. */
  newest?: string | undefined;
  oldest?: string | undefined;
}

/** Adds the stretch that lies just before. */
function extend(tally: Tally, older: Readonly<Tally>): void {
  if (older.count === 0) return;
  const joined = Number(tally.oldest === older.newest);
  const open = tally.runs[tally.count - 1];
  if (joined && open) open.events += older.runs[0]?.events ?? 0;
  for (const run of older.runs.slice(joined, joined + MOST - tally.runs.length)) tally.runs.push({ ...run });
  tally.count += older.count - joined;
  tally.newest ??= older.newest;
  tally.oldest = older.oldest;
}

/**
 * The result lists changes, newest first. A run is one entry, so that 700 new routes do not hide the rest. The log never changes
 * behind its head, so each whole block is read only once.
 */
export function createRecentChanges(log: History, nameOf: NameOf, contested: Contested) {
  const blocks = new Map<number, Tally>();

  function* tallyOf(after: Position, until: Position): Work<Tally> {
    const isBlock = until - after === BLOCK;
    const known = isBlock ? blocks.get(after) : undefined;
    if (known !== undefined) return known;
    const tally: Tally = { count: 0, runs: [] };
    for (const page of log.stored({ after, until }, { reverse: true })) {
      for (const event of page) {
        if (!isChange(event) || isOfJoining(log.check(event)) || isDefaultOfNewRoutes(log, event)) continue;
        const kind = `${event.type} ${event.correlation_id}`;
        extend(tally, {
          count: 1,
          runs: [{ position: event.position, events: 1 }],
          newest: kind,
          oldest: kind,
        });
      }
      yield;
    }
    if (isBlock && blocks.set(after, tally).size > MOST_BLOCKS) blocks.delete(Math.min(...blocks.keys()));
    return tally;
  }

  return function* recentChanges({
    after = 0 as Position,
    until = log.head,
  }: Pick<ReadFilter, 'after' | 'until'>) {
    const tally: Tally = { count: 0, runs: [] };
    let high = until;
    while (high > after && (tally.count <= MOST || until - high < MOST_COUNTED)) {
      const low = Math.max(after, Math.floor((high - 1) / BLOCK) * BLOCK) as Position;
      extend(tally, yield* tallyOf(low, high));
      high = low;
    }
    const changes: (LifeEvent & { similar: number })[] = [];
    const { inStory } = createRemarks(log, nameOf);
    const runs = tally.runs.flatMap(({ position, events }) => {
      const event = eventAt(log, position);
      return event ? { event, similar: events - 1 } : [];
    });
    const requestOf = ({ event }: (typeof runs)[number]) => `${event.origin} ${event.correlation_id}`;
    const keys = new Map(
      runs.filter(({ event }) => mayChangeSites(event)).map((run) => [requestOf(run), run.event]),
    );
    const ofSites = yield* siteChangesIn(log, nameOf, [...keys.values()]);
    for (const run of runs) {
      const { event, similar } = run;
      const key = keys.get(requestOf(run));
      const ofSite = key && ofSites.get(key);
      const isCovered = ofSite?.covers(event);
      if (isCovered && event !== key) continue;
      changes.push({
        ...tellChange(log, event, nameOf),
        ...inStory(event, contested(event)),
        ...(ofSite && isCovered ? { text: ofSite.text, similar: 0 } : { similar }),
      });
      yield;
    }
    return {
      changes: changes.sort((a, b) => b.time.localeCompare(a.time)),
      change_count: tally.count - (runs.length - changes.length),
      all_counted: high <= after,
    };
  };
}
