/** The problems of one host in a past time, and its drift of traffic, as it recorded them. */

import type { NameOf } from '../../events/text/describe.ts';
import { gapAt, lastBoundary } from '../../events/time/gaps.ts';
import { isOfRules } from '../../src/vocabulary/text/deviation-text.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import { CAUSES } from '../../src/vocabulary/time/period.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import { worstFirst } from '../verdict/incidents.ts';
import { downtimesIn } from './downtimes.ts';
import {
  type Episode,
  type EpisodeLog,
  type EpisodeQuestion,
  eachEpisode,
  lastStart,
  type Point,
  pointOf,
} from './episodes.ts';
import { namedPeriod } from './history-periods.ts';
import { type PeriodLog, type PeriodQuestion, type Periods, periodsOf } from './periods.ts';
import { endsEver } from './service-ends.ts';
import { silencesIn, withSilences } from './silences.ts';

function whyUnrecorded(log: EpisodeLog, point: Point): string | null {
  const gap = gapAt(log, point);
  if (gap !== undefined) return CAUSES[gap.cause];
  const start = lastStart(log, point.position);
  if (start?.type !== 'agent.started' || lastBoundary(log, point.position)?.type === 'agent.stopped')
    return 'the agent was not running';
  return !isOlder(start.data.version, '1.7.0')
    ? null
    : `agent ${start.data.version} did not record its problems`;
}

type Range = { readonly since: Moment; readonly until: Moment };

/**
 * Both ends belong to the range, each with its whole day, minute or second.
 * @param known the periods, if the caller has read them already
 */
export function* recordedProblems(
  log: PeriodLog,
  nameOf: NameOf,
  question: Range & Pick<PeriodQuestion, 'network'>,
  known?: Periods,
) {
  const [first, last] = [pointOf(log, question.since, 'first'), pointOf(log, question.until, 'last')];
  const episodes: Episode[] = [];
  yield* eachEpisode(log, question, (episode) => episodes.push(episode));
  const { periods } = known ?? (yield* periodsOf(log, { ...question, exposed: 'problems' }));
  return {
    downtimes: yield* downtimesIn(log, first, last),
    conditions: worstFirst(withSilences(episodes, yield* silencesIn(log, nameOf, first, last))).map(
      ({ entity: _entity, traffic: _traffic, isPartial: _isPartial, ...condition }) => condition,
    ),
    periods: periods.map((period) => namedPeriod(log, nameOf, period)),
  };
}

/** The same with the ends of the services. */
export function* problemsIn(
  log: PeriodLog,
  nameOf: NameOf,
  range: Range,
  idOf: (name: string) => string | undefined,
) {
  const [first, last] = [pointOf(log, range.since, 'first'), pointOf(log, range.until, 'last')];
  const problems = yield* recordedProblems(log, nameOf, range);
  const name = (id: string): string => nameOf(id) ?? id;
  const services = [];
  for (const id of new Set([
    ...problems.periods.map(({ service_id }) => service_id),
    ...problems.conditions.flatMap(({ subject }) => idOf(subject ?? '') ?? []),
  ])) {
    const { entries, exits } = yield* endsEver(log, [id]);
    services.push({ name: name(id), peers: [...new Set([...entries, ...exits])].map(name) });
  }
  return {
    since: isoTime(first.ms),
    at: isoTime(last.ms),
    unrecorded: whyUnrecorded(log, last) ?? whyUnrecorded(log, first),
    services,
    ...problems,
  };
}

/** Newest first. */
export function* trafficDrift(log: EpisodeLog, nameOf: NameOf, range: EpisodeQuestion) {
  const episodes: Episode[] = [];
  yield* eachEpisode(
    log,
    range,
    (episode) => episode.traffic && isOfRules(episode.traffic) && episodes.push(episode),
  );
  return episodes
    .sort((a, b) => Date.parse(b.since) - Date.parse(a.since))
    .flatMap(({ entity, traffic, since, until, isPartial }) => {
      if (traffic === undefined) return [];
      const { on_failure: _, ...counted } = traffic;
      return [
        {
          service_id: entity,
          service: nameOf(entity) ?? entity,
          ...counted,
          since,
          until,
          ...(isPartial && { at_least: true }),
        },
      ];
    });
}
