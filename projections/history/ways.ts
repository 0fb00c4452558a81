/** The ways of this gateway to the other branches at a past moment, as its log recorded them. */

import { happenedAt } from '../../events/time/event-time.ts';
import { type DampedLog, surroundings } from '../../events/time/flapping.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import type { SiteWay, WayReason } from '../../src/vocabulary/direct-paths.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';

/** Gives undefined for a site about which that run of the agent had recorded nothing. */
export function waysAt(
  log: DampedLog & Parameters<typeof happenedAt>[0],
  moment: { readonly position: Position; readonly ms?: number | undefined },
): (site: string) => SiteWay | undefined {
  const { before } = surroundings(log, moment);
  // The end of an agent ends its paths without an event.
  const run = before({ types: ['agent.started', 'agent.stopped'] }).next().value;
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
