import type { AnyNewEvent } from '../../events/envelope.ts';
import type { ProtectedNetwork } from '../../projections/desired/contract.ts';
import { routingWithBlocked, stillProtected, withRemembered } from '../../projections/effect/blocked.ts';
import { sitesNearChange } from '../../projections/effect/changed-networks.ts';
import type { Routing } from '../../projections/effect/routing.ts';
import type { Views } from '../../projections/views.ts';
import { forEachOf, type Work } from '../scheduling/slices.ts';
import type { ServiceId } from '../vocabulary/brand.ts';
import type { Named } from '../vocabulary/effect.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';
import { RELEASE_TYPES } from '../vocabulary/sites.ts';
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
  /** By name, without the connections between sites. */
  readonly services: Readonly<Record<'created' | 'deleted', readonly string[]>>;

  constructor({ count, services }: Pick<DryRun, 'count' | 'services'>, before: Routing, after: Routing) {
    super('a dry run changes nothing');
    this.count = count;
    this.services = services;
    this.before = before;
    this.after = after;
  }
}

/** @param remembered the blocked networks that only this host knows */
export function* dryRunOf(
  views: Views,
  events: readonly AnyNewEvent[],
  remembered?: { readonly host: Named; readonly networks: readonly ProtectedNetwork[] },
): Work<DryRun> {
  const routed: AnyNewEvent[] = [];
  yield* forEachOf(events, (event) => {
    if (isStaged(event)) routed.push(event);
  });
  const staged = stageViews(views);
  yield* staged.staging(routed);
  const [was, is] = routed.every(({ type }) => OF_NETWORKS.includes(type))
    ? sitesNearChange(views, staged.views)
    : [];
  const [before, after] = [routingWithBlocked(views, was), routingWithBlocked(staged.views, is)];
  const namesIn = (state: Views, wanted: AnyNewEvent['type']) =>
    routed.flatMap(({ type, entity }) => {
      const service = type === wanted ? state.services.get(entity as ServiceId) : undefined;
      return service && !service.connects ? service.name : [];
    });
  const summary = {
    count: events.length,
    services: {
      created: namesIn(staged.views, 'service.created'),
      deleted: namesIn(views, 'service.deleted'),
    },
  };
  if (remembered === undefined) return new DryRun(summary, before, stillProtected(before, after));
  const { host, networks } = remembered;
  const released = events.flatMap(({ type, data }) =>
    RELEASE_TYPES.includes(type) ? (data as { networks: string[] }).networks : [],
  );
  const staying = networks.filter(({ cidr }) => !released.some((one) => isWithin(cidr, one)));
  return new DryRun(
    summary,
    withRemembered(before, host, networks),
    withRemembered(stillProtected(before, after), host, staying),
  );
}
