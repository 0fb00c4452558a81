import type { AnyNewEvent } from '../../events/envelope.ts';
import { forEachOf, type Work } from '../../events/slices.ts';
import { routingWithBlocked, stillProtected } from '../../projections/effect/blocked.ts';
import { sitesNearChange } from '../../projections/effect/changed-networks.ts';
import type { Routing } from '../../projections/effect/routing.ts';
import type { Views } from '../../projections/views.ts';
import { isStaged, stageViews } from './staged-views.ts';

const OF_NETWORKS: readonly AnyNewEvent['type'][] = [
  'peer.client_networks_set',
  'site.networks_blocked',
  'site.networks_released',
];

/** Ends a command in place of its append. It is thrown, so that no code after the command acts as if the change were made. */
export class DryRun extends Error {
  /** Of the events that the command would append. */
  readonly count: number;
  readonly before: Routing;
  readonly after: Routing;

  constructor(count: number, before: Routing, after: Routing) {
    super('a dry run changes nothing');
    this.count = count;
    this.before = before;
    this.after = after;
  }
}

export function* dryRunOf(views: Views, events: readonly AnyNewEvent[]): Work<DryRun> {
  const routed: AnyNewEvent[] = [];
  yield* forEachOf(events, (event) => {
    if (isStaged(event)) routed.push(event);
  });
  const staged = stageViews(views);
  yield* staged.staging(routed);
  const [was, is] = routed.every(({ type }) => OF_NETWORKS.includes(type))
    ? sitesNearChange(views, staged.views)
    : [];
  const before = routingWithBlocked(views, was);
  return new DryRun(events.length, before, stillProtected(before, routingWithBlocked(staged.views, is)));
}
