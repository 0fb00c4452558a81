/**
 * Records the beginning and the end of each warning, each critical condition and each deviation of traffic. A condition that
 * keeps returning has its end delayed, and its returns join one episode, so the log grows at a bounded rate.
 */

import { MOST_CHARACTERS } from '../../events/catalogue/condition.ts';
import type { EventData } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Finding } from '../health/contract.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { FURTHER_SUBJECTS } from '../vocabulary/problems.ts';
import { isDrift } from '../vocabulary/text/deviation-text.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { createWallTime, MIN_STEP_MS } from '../vocabulary/time/wall-time.ts';
import { MIN_PAUSE_MS } from './time-watch.ts';

/** An ordinary change passes through conditions that end sooner. Counted traffic is recorded at once. */
const CONFIRM_MS = 5_000;
/** After its start an agent waits for its peers, which may take a heartbeat or two. */
const SETTLE_MS = 30_000;
/** For each condition and subject: so many episodes at once, and then one in each interval. An episode is two events. */
const BURST = { condition: 6, deviation: 20 };
const INTERVAL_MS = 600_000;
/** One lost exit is a finding for each of its services. Further subjects of a condition share one episode. */
const MOST_SUBJECTS = 10;
/** A killed agent records no end. So a count that grows is recorded at this age, and then whenever its age has doubled. */
const FIRST_COUNT_MS = 30_000;
/** Drift with evidence this young outlasts the agent's stop. Its end would read as a repair, so only its size is recorded. */
const FRESH_MS = 3_000;

/** Its times are monotonic. */
interface Episode {
  finding: Finding;
  /** Of the deviation in `finding`. */
  run: { readonly since: number; readonly last: number } | undefined;
  /** The size on record, and the age of the episode then. */
  counted: { readonly count: number; readonly ageMs: number };
  readonly since: number;
  readonly seenAt: number;
  isRecorded: boolean;
  /** Set while the condition is absent and its end waits. */
  until: number | undefined;
  times: number;
  /** Of the earlier runs of a deviation. */
  earlierCount: number;
}

const keyOf = ({ code, subject, deviation }: Finding): string =>
  `${code} ${deviation ? `${deviation.service_id} ${deviation.side}` : subject}`;

const cut = (text: string | null | undefined): string | null =>
  text?.slice(0, MOST_CHARACTERS).replace(/[\ud800-\udbff]$/, '') ?? null;

const countOf = ({ finding, earlierCount }: Episode): number =>
  earlierCount + (finding.deviation?.count ?? 0);

function dataOf(
  { finding, since, earlierCount }: Episode,
  wall: ReturnType<typeof createWallTime>,
): EventData['condition.began'] {
  const { code, severity, subject, text, deviation } = finding;
  const data = {
    code,
    severity,
    subject: cut(subject),
    text: cut(text) ?? '',
    since: isoTime(wall.of(since)),
  };
  if (deviation === undefined) return data;
  const { side, outcome, count, sample, suspect, onFailure: on_failure } = deviation;
  return {
    ...data,
    traffic: { side, outcome, count: earlierCount + count, sample, suspect: cut(suspect), on_failure },
  };
}

/** Pure: each call gives the events to append. */
export function createConditionRecord(host: string, clock: Pick<Clock, 'now' | 'monotonic'>) {
  const settledAt = clock.monotonic() + SETTLE_MS;
  const wall = createWallTime(clock);
  const episodes = new Map<string, Episode>();
  /** By key: the monotonic time at which the whole burst is available again. */
  const spentUntil = new Map<string, number>();
  /** By key: the ID that this run has recorded for the subject. */
  const identified = new Map<string, string | undefined>();
  let reviewedAt = clock.monotonic();

  const subjectOf = ({ finding: { deviation } }: Episode) =>
    ({
      prefix: deviation && isDrift(deviation) ? 'drift.traffic_' : 'condition.',
      entity: deviation?.service_id ?? host,
    }) as const;

  function began(episode: Episode): AnyNewEvent {
    const { prefix, entity } = subjectOf(episode);
    return { type: `${prefix}began`, entity, data: dataOf(episode, wall) };
  }

  /** The released events have only a name. The entity of a deviation is its service already. */
  function identify(key: string, { code, subject, about, deviation }: Finding): readonly AnyNewEvent[] {
    if (deviation || subject === undefined || (identified.has(key) && identified.get(key) === about?.id))
      return [];
    identified.set(key, about?.id);
    const data = { code, subject: cut(subject) ?? '', about: about ?? null };
    return [{ type: 'condition.identified', entity: host, data }];
  }

  const counted = (episode: Episode): AnyNewEvent => ({
    type: 'drift.traffic_counted',
    entity: subjectOf(episode).entity,
    data: dataOf(episode, wall),
  });

  /** An episode that keeps returning soon gets its delayed end, which has the count. */
  function grown(episode: Episode, now: number): readonly AnyNewEvent[] {
    const [count, ageMs] = [countOf(episode), now - episode.seenAt];
    const dueMs = Math.max(2 * episode.counted.ageMs, episode.times > 1 ? 2 * INTERVAL_MS : FIRST_COUNT_MS);
    if (count === episode.counted.count || ageMs < dueMs) return [];
    episode.counted = { count, ageMs };
    return [counted(episode)];
  }

  const runOf = (finding: Finding | undefined): Episode['run'] =>
    finding?.deviation && {
      since: wall.toMonotonic(finding.deviation.since),
      last: wall.toMonotonic(finding.deviation.last),
    };

  function ended(episode: Episode, until: number): AnyNewEvent {
    const { prefix, entity } = subjectOf(episode);
    return {
      type: `${prefix}ended`,
      entity,
      data: { ...dataOf(episode, wall), until: isoTime(wall.of(until)), times: episode.times },
    };
  }

  function mayEnd(key: string, { finding }: Episode, now: number): boolean {
    const spent = Math.max(now, spentUntil.get(key) ?? 0);
    const burst = finding.deviation ? BURST.deviation : BURST.condition;
    if (spent - now > (burst - 1) * INTERVAL_MS) return false;
    spentUntil.set(key, spent + INTERVAL_MS);
    return true;
  }

  function worthRecording(findings: readonly Finding[]): readonly Finding[] {
    const problems = findings.filter(({ severity, deviation }) => severity !== 'info' || deviation);
    return [...Map.groupBy(problems, ({ code }) => code).values()].flatMap((alike) => {
      const [first] = alike;
      if (first === undefined || first.deviation || alike.length <= MOST_SUBJECTS) return alike;
      const isKnown = (one: Finding): number => Number(episodes.has(keyOf(one)));
      const named = alike.toSorted((a, b) => isKnown(b) - isKnown(a)).slice(0, MOST_SUBJECTS);
      const text = `${alike.length - MOST_SUBJECTS} more of the kind ${first.code}.`;
      return [...named, { ...first, subject: FURTHER_SUBJECTS, about: undefined, text }];
    });
  }

  const isConfirmed = ({ seenAt }: Episode, now: number): boolean =>
    now >= Math.max(settledAt, seenAt + CONFIRM_MS);

  return {
    /** The next review would record a condition, if its finding is still there. */
    isAboutToRecord: (): boolean =>
      [...episodes.values()].some((one) => !one.isRecorded && isConfirmed(one, clock.monotonic())),

    /** Takes all findings that hold now. */
    review(findings: readonly Finding[]): readonly AnyNewEvent[] {
      const now = clock.monotonic();
      // Nothing shows that a condition lasted through a pause of the agent.
      const endedAt = now - reviewedAt >= MIN_PAUSE_MS ? reviewedAt : now;
      reviewedAt = now;
      const present = new Map(worthRecording(findings).map((one) => [keyOf(one), one]));
      const events: AnyNewEvent[] = [];
      for (const [key, spent] of spentUntil) if (spent <= now) spentUntil.delete(key);
      for (const [key, episode] of episodes) {
        // Two runs begin many seconds apart. One run may seem to move a little when the wall clock steps.
        const shiftMs = (runOf(present.get(key))?.since ?? 0) - (episode.run?.since ?? 0);
        if (!present.has(key) || Math.abs(shiftMs) > 2 * MIN_STEP_MS)
          episode.until ??= episode.run?.last ?? endedAt;
        if (episode.until === undefined || (episode.isRecorded && !mayEnd(key, episode, now))) continue;
        if (episode.isRecorded) events.push(ended(episode, episode.until));
        episodes.delete(key);
      }
      for (const [key, finding] of present) {
        const run = runOf(finding);
        const episode = episodes.get(key) ?? {
          finding,
          run,
          counted: { count: finding.deviation?.count ?? 0, ageMs: 0 },
          since: run?.since ?? now,
          seenAt: now,
          isRecorded: false,
          until: undefined,
          times: 1,
          earlierCount: 0,
        };
        episodes.set(key, episode);
        if (episode.until !== undefined) {
          episode.until = undefined;
          episode.times += 1;
          episode.earlierCount += episode.finding.deviation?.count ?? 0;
          // One flapping exit has dozens of conditions, so each stays one episode until it is calm. The outages have their own events.
          if (!finding.deviation) spentUntil.set(key, now + BURST.condition * INTERVAL_MS);
        }
        Object.assign(episode, { finding, run });
        if (episode.isRecorded) events.push(...grown(episode, now));
        if (episode.isRecorded || (!finding.deviation && !isConfirmed(episode, now))) continue;
        episode.isRecorded = true;
        events.push(...identify(key, finding), began(episode));
      }
      return events;
    },

    /** The end of a run ends every condition, so only delayed ends and the sizes of deviations are left to record. */
    finish: (): readonly AnyNewEvent[] =>
      [...episodes.values()].flatMap((episode) => {
        const until = episode.until ?? episode.run?.last;
        if (!episode.isRecorded || until === undefined) return [];
        const lasts = episode.until === undefined && clock.monotonic() - until < FRESH_MS;
        return lasts && subjectOf(episode).prefix === 'drift.traffic_'
          ? counted(episode)
          : ended(episode, until);
      }),
  };
}
