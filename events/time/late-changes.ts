/** Late changes (two-times.ts) as an answer names them. */

import type { Work } from '../../src/scheduling/slices.ts';
import { setsRoutes } from '../../src/vocabulary/route-settings.ts';
import type { LateChange, LateChanges } from '../../src/vocabulary/text/late-text.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { AnyEvent } from '../envelope.ts';
import { isChecked } from '../gate/gate.ts';
import { addsRoute } from '../log/outline.ts';
import { actorName, type NameOf } from '../text/describe.ts';
import { tellEvent } from '../text/narration.ts';
import { refetchedIn } from './refetched.ts';
import { countOf, joinedAt, pagesOf, type Run, sinceJoining, type TimedLog, timesOf } from './two-times.ts';

/** Changes that an answer names; the others are counted. */
const MOST_NAMED = 10;
/** Late events read for one answer, about 10 ms. */
const MOST_READ = 2_048;

function lateChange(log: Pick<TimedLog, 'recordedAt'>, event: AnyEvent, nameOf: NameOf): LateChange {
  const { made, effect } = timesOf(log, event);
  return {
    id: event.id,
    position: event.position,
    type: event.type,
    text: tellEvent(event, nameOf),
    actor_name: actorName(event.actor, nameOf),
    origin: event.origin,
    origin_name: nameOf(event.origin) ?? event.origin,
    made_at: isoTime(made),
    effective_at: isoTime(effect),
  };
}

/** Names the changes in these runs that concern a question. Undefined when there is nothing to tell. */
export function* tellLate(
  log: TimedLog,
  all: readonly Run[],
  nameOf: NameOf,
  concerns: (event: AnyEvent) => boolean = () => true,
): Work<LateChanges | undefined> {
  if (all.length === 0) return undefined;
  const joined = joinedAt(log);
  const runs = sinceJoining(log, all, joined);
  // Each origin gets its share, and its newest changes are nearest to the moment.
  const share = Math.ceil(MOST_READ / Math.max(1, runs.length));
  const read = runs.map((run) => ({ ...run, after: Math.max(run.after, run.until - share) }));
  const [events, isRefetched] = [[] as AnyEvent[], refetchedIn(log)];
  for (const page of pagesOf(log, read)) {
    const checked = page
      .filter((event) => !isRefetched(event))
      .map(log.check)
      .filter(isChecked);
    events.push(...checked.filter((event) => !event.type.startsWith('cluster.lock_') && concerns(event)));
    yield;
  }
  // New routes get their setting in an event of its own, which is a part of the same change.
  const added = new Set(events.flatMap((event) => (addsRoute(event) ? [event.entity] : [])));
  const found = events.filter((event) => !setsRoutes(event) || !added.has(event.data.routes[0] ?? ''));
  const unexamined = countOf(runs) - countOf(read);
  const wasAbsent = countOf(runs) < countOf(all);
  if (found.length + unexamined === 0 && !wasAbsent) return undefined;
  return {
    host: nameOf(log.origin) ?? log.origin,
    changes: found
      .sort((a, b) => (a.hlc < b.hlc ? -1 : Number(a.hlc > b.hlc)))
      .slice(-MOST_NAMED)
      .map((event) => lateChange(log, event, nameOf)),
    count: found.length,
    unexamined,
    joined_at: wasAbsent ? isoTime(joined) : null,
  };
}
