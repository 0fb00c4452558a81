/** The ways of this gateway to the other branches in the past, as its log recorded them. */

import type { AnyEvent } from '../../events/envelope.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import {
  type DampedLog,
  summariesAfter,
  surroundings,
  unpackSummary,
  withoutRepeats,
} from '../../events/time/flapping.ts';
import type { RunLog } from '../../events/time/gaps.ts';
import { sorting, type Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import type { SiteWay, WayReason } from '../../src/vocabulary/direct-paths.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { downtimesIn } from './downtimes.ts';
import { type EpisodeLog, lastStart, type Point } from './episodes.ts';
import { type Stretch, stretchOf, without } from './stretches.ts';

/** The end of an agent ends its paths without an event. */
const RUN_EDGES = ['agent.started', 'agent.stopped'];

/** The answer from a limited member's record passes through JSON, which has no infinity. */
const ONGOING = Number.MAX_SAFE_INTEGER;

/** A time in which one gateway's traffic to another took a direct path. */
export interface DirectTime extends Stretch {
  readonly entry: string;
  readonly far: string;
}

/** Gives undefined for a site about which that run of the agent had recorded nothing. */
export function waysAt(
  log: DampedLog & Parameters<typeof happenedAt>[0],
  moment: { readonly position: Position; readonly ms?: number | undefined },
): (site: string) => SiteWay | undefined {
  const { before } = surroundings(log, moment);
  const run = before({ types: RUN_EDGES }).next().value;
  return (site_id) => {
    const event = before({
      entity: site_id,
      types: ['site.way_changed'],
      ...(run && { after: run.position }),
    }).next().value;
    if (event?.type !== 'site.way_changed') return undefined;
    const { peer_id, reason } = event.data;
    return {
      ...{ site_id, peer_id, reason: reason as WayReason, since: isoTime(happenedAt(log, event)) },
      ...{ rtt_ms: null, loss: null, hub_rtt_ms: null },
    };
  };
}

/** Covers at least the range. A gap in the record is no time on a direct path. */
export function* directTimesIn(
  log: EpisodeLog & RunLog,
  site: string,
  first: Point,
  last: Point,
): Work<readonly DirectTime[]> {
  const after = lastStart(log, first.position)?.position ?? (0 as Position);
  const filter = { entity: site, types: ['site.way_changed'], after };
  const events: AnyEvent[] = [];
  for (const pages of [withoutRepeats(log, log.pages(filter)), log.pages({ types: RUN_EDGES, after })])
    for (const page of pages) yield void events.push(...page);
  for (const summary of summariesAfter(log, after))
    yield void events.push(...unpackSummary(log, summary, filter));

  const gaps = (yield* downtimesIn(log, first, last)).map(stretchOf);
  const ordered = yield* sorting(events, (a, b) => a.position - b.position);
  return ordered.flatMap((event, at) => {
    if (event.type !== 'site.way_changed' || event.data.reason !== 'better') return [];
    const next = ordered[at + 1];
    const time = {
      from: happenedAt(log, event),
      until: next ? happenedAt(log, next) : ONGOING,
    };
    return without([time], gaps).map((part) => ({ ...part, entry: log.origin, far: event.data.peer_id }));
  });
}
