/** The times in which a host did not hear a peer (src/paths/silences.ts). They date the condition `peer-unreachable`. */

import type { AnyEvent } from '../../events/envelope.ts';
import type { NameOf } from '../../events/text/describe.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import { summariesAfter, unpackSummary } from '../../events/time/flapping.ts';
import { sorting, type Work } from '../../src/scheduling/slices.ts';
import type { About } from '../../src/vocabulary/about.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { indexSpans } from '../verdict/span-index.ts';
import { distance, endOf, startOf } from '../verdict/spans.ts';
import { type Episode, type EpisodeLog, lastStart, type Point, runEndAfter, timeOfEnd } from './episodes.ts';

const TYPES = ['peer.silence_began', 'peer.silence_ended'];
const NAMINGS = ['peer.registered', 'peer.admitted', 'peer.updated'];
const CODE = 'peer-unreachable';
/** Gossip tries an unreachable peer every 30 s, and an idle one was last seen at most as long before a silence. */
const GOSSIP_LAG_MS = 35_000;

/** `since` is the last time that the peer was heard, and the silence had begun by `began_by`. */
export type Silence = Episode & { readonly began_by: string; readonly about: About };

/** Conditions have the name that the peer had at their time, so a silence needs the same one. */
function nameAt(log: EpisodeLog, { entity, position }: AnyEvent): string | undefined {
  const until = Math.floor(position) as Position;
  for (const page of log.pages({ entity, types: NAMINGS, until }, { reverse: true }))
    for (const { data } of page) if ('name' in data && typeof data.name === 'string') return data.name;
  return undefined;
}

/** Those that overlap the range. A silence lies within one run of the agent. */
export function* silencesIn(
  log: EpisodeLog,
  nameOf: NameOf,
  first: Point,
  last: Point,
): Work<readonly Silence[]> {
  const range = {
    types: TYPES,
    after: lastStart(log, first.position)?.position ?? (0 as Position),
    until: runEndAfter(log, last.position)?.position ?? log.head,
  };
  const events: AnyEvent[] = [];
  for (const page of log.pages(range)) yield void events.push(...page);
  for (const summary of summariesAfter(log, range.after))
    yield void events.push(
      ...unpackSummary(log, summary, { ...range, until: (range.until + 1) as Position }),
    );

  const found: Silence[] = [];
  for (const own of Map.groupBy(
    yield* sorting(events, (a, b) => a.position - b.position),
    ({ entity }) => entity,
  ).values())
    for (const [at, event] of own.entries()) {
      if (event.type !== 'peer.silence_began' && event.type !== 'peer.silence_ended') continue;
      // The event at the end has all the times.
      if (event.type === 'peer.silence_began' && own[at + 1]?.type === 'peer.silence_ended') continue;
      const ms = happenedAt(log, event);
      const runEnd =
        event.type === 'peer.silence_began'
          ? runEndAfter(log, Math.floor(event.position) as Position)
          : undefined;
      const until =
        event.type === 'peer.silence_ended'
          ? ms - event.data.ended_ago_ms
          : runEnd && Math.max(ms, timeOfEnd(log, runEnd));
      const since = ms - event.data.heard_ago_ms;
      if (since > last.ms || (until !== undefined && until < first.ms)) continue;
      const name = nameAt(log, event) ?? nameOf(event.entity) ?? event.entity;
      found.push({
        ...{
          entity: event.entity,
          code: CODE,
          severity: 'critical',
          subject: name,
          about: { kind: 'peer', id: event.entity, name },
          times: 1,
        },
        text: `peer ${name} was not heard.`,
        since: isoTime(since),
        began_by: isoTime(ms - event.data.noticed_ago_ms),
        until: until === undefined ? null : isoTime(until),
      });
      yield;
    }
  return found;
}

/** A silence takes the place of the condition that gossip has recorded for it, and keeps its reason. */
export function withSilences(
  episodes: readonly Episode[],
  silences: readonly Silence[],
): readonly (Episode | Silence)[] {
  const spanOf = ({ since: from, until }: Episode) => ({ from, until });
  const index = indexSpans(silences, spanOf);
  const texts = new Map<Silence, string>();
  const others = episodes.filter((episode) => {
    const span = spanOf(episode);
    const same =
      episode.code === CODE
        ? index
            .near(span)
            .filter((one) => one.subject === episode.subject && distance(spanOf(one), span) === 0)
        : [];
    const isCovered =
      same.some((one) => startOf(spanOf(one)) - GOSSIP_LAG_MS <= startOf(span)) &&
      same.some((one) => endOf(spanOf(one)) + GOSSIP_LAG_MS >= endOf(span));
    if (isCovered) for (const one of same) texts.set(one, episode.text);
    return !isCovered;
  });
  return [...others, ...silences.map((one) => ({ ...one, text: texts.get(one) ?? one.text }))];
}
