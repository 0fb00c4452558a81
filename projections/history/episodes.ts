/** The conditions that a host has recorded (src/agent/condition-record.ts), each from its beginning to its end. */

import type { EventData } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { gapBetween, lastBoundary, type RunLog } from '../../events/time/gaps.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import type { About } from '../../src/vocabulary/about.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { deviationText } from '../../src/vocabulary/text/deviation-text.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';

export type EpisodeLog = RunLog & Pick<LogReader, 'positionAt'>;

export type Episode = Omit<EventData['condition.ended'], 'until'> & {
  readonly entity: string;
  /** Absent if the agent was older than 1.11. */
  readonly about?: About | null;
  /** Null while it lasts. */
  readonly until: string | null;
  /** Its end is not on record, so its count may be too low. */
  readonly isPartial?: true;
};

export interface EpisodeQuestion {
  readonly entity?: string;
  /** Adds the counts of bypassed packets. The bypass itself has other events. */
  readonly withBypasses?: boolean | undefined;
  readonly since?: Moment | undefined;
  readonly until?: Moment | undefined;
}

/** A place in the log, with its time. */
export interface Point {
  readonly position: Position;
  readonly ms: number;
}

const TYPES = [
  'condition.identified',
  'condition.began',
  'condition.ended',
  'drift.traffic_began',
  'drift.traffic_counted',
  'drift.traffic_ended',
];
const RUN_ENDS = ['agent.started', 'agent.stopped', 'log.restored', 'log.rewound'];

export function pointOf(log: EpisodeLog, moment: Moment, edge: 'first' | 'last'): Point {
  if (!('position' in moment)) return { position: log.positionAt(moment[edge]), ms: moment[edge] };
  const position = Math.min(moment.position, log.head) as Position;
  return { position, ms: log.recordedAt(position) ?? 0 };
}

export const lastStart = (log: EpisodeLog, until: Position): AnyEvent | undefined =>
  log.pages({ types: ['agent.started'], until, limit: 1 }, { reverse: true }).next().value?.[0];

export const runEndAfter = (log: EpisodeLog, after: Position): AnyEvent | undefined =>
  log.pages({ types: RUN_ENDS, after, limit: 1 }).next().value?.[0];

/** After a crash, the last moment on record. */
export const timeOfEnd = (log: EpisodeLog, end: AnyEvent): number =>
  gapBetween(log, lastBoundary(log, (end.position - 1) as Position), end)?.from ??
  log.recordedAt(end.position) ??
  0;

/** An event states its times by the clock of its own moment. */
function corrected(episode: Episode, ms: number): Episode {
  const moved = (time: string): string => isoTime(Date.parse(time) + ms);
  return ms === 0
    ? episode
    : { ...episode, since: moved(episode.since), until: episode.until && moved(episode.until) };
}

function asPartial(episode: Episode): Episode {
  if (episode.traffic === undefined) return episode;
  return { ...episode, isPartial: true, text: deviationText(episode.subject ?? '', episode.traffic, true) };
}

/**
 * Passes on each episode that overlaps the range, in no particular order. An episode lies within one run of the agent, and its
 * events come later than the times that they state. So whole runs are read.
 */
export function* eachEpisode(
  log: EpisodeLog,
  question: EpisodeQuestion,
  take: (episode: Episode) => void,
): Work<void> {
  const since = question.since && pointOf(log, question.since, 'first');
  const until = question.until && pointOf(log, question.until, 'last');
  const filter = {
    ...(question.entity !== undefined && { entity: question.entity }),
    types: TYPES,
    after: (since && lastStart(log, since.position)?.position) ?? (0 as Position),
    until: (until && runEndAfter(log, until.position)?.position) ?? log.head,
  };
  const offer = (episode: Episode): void => {
    const isLater = until !== undefined && Date.parse(episode.since) > until.ms;
    const isEarlier = since !== undefined && episode.until !== null && Date.parse(episode.until) < since.ms;
    const isWanted = question.withBypasses || episode.traffic?.outcome !== 'bypassed';
    if (isWanted && !isLater && !isEarlier) take(episode);
  };
  const open = new Map<string, Episode>();
  /** By code and subject, within a run. */
  const identified = new Map<string, About | null>();
  /** Of the run that holds the open episodes. */
  let end: AnyEvent | undefined;
  function endRun(): void {
    if (open.size === 0) return;
    const ms = end && timeOfEnd(log, end);
    for (const one of Array.from(open.values(), asPartial))
      offer(ms === undefined ? one : { ...one, until: isoTime(Math.max(ms, Date.parse(one.since))) });
    open.clear();
  }

  let isInRun = false;
  for (const page of log.pages(filter)) {
    for (const { type, entity, position, data } of page) {
      if (!isInRun || (end !== undefined && position > end.position)) {
        endRun();
        identified.clear();
        end = runEndAfter(log, position);
        isInRun = true;
      }
      const { code, subject, traffic } = data as EventData['condition.began'];
      if (type === 'condition.identified') {
        identified.set(`${code} ${subject}`, data.about);
        continue;
      }
      const about = traffic
        ? { kind: 'service', id: entity, name: subject ?? '' }
        : identified.get(`${code} ${subject}`);
      const stated = {
        entity,
        until: null,
        times: 1,
        ...data,
        ...(about !== undefined && { about }),
      } as Episode;
      const episode = corrected(stated, log.clockCorrection(position));
      const key = `${entity} ${episode.code} ${episode.traffic?.side ?? episode.subject}`;
      if (episode.until === null) open.set(key, episode);
      else {
        open.delete(key);
        offer(episode);
      }
    }
    yield;
  }
  endRun();
}
