import type { AnyNewEvent } from '../../events/envelope.ts';
import type { ProtectedNetwork } from '../../projections/desired/contract.ts';
import { routingWithBlocked, stillProtected, withRemembered } from '../../projections/effect/blocked.ts';
import { sitesNearChange } from '../../projections/effect/changed-networks.ts';
import { effectOf, type Networks } from '../../projections/effect/effect.ts';
import { omittedBranches } from '../../projections/effect/new-branches.ts';
import type { Routing } from '../../projections/effect/routing.ts';
import { changeOfDirectPaths } from '../../projections/sites/direct.ts';
import type { Views } from '../../projections/views.ts';
import { forEachOf, type Work } from '../scheduling/slices.ts';
import type { ServiceId } from '../vocabulary/brand.ts';
import type { Effect, Named } from '../vocabulary/effect.ts';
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
  /** The number of new branches whose own routes `after` lacks. */
  readonly omitted: number;
  readonly directPaths: Effect['direct_paths'];
  readonly before: Routing;
  readonly after: Routing;
  /** By name, without the connections between sites. */
  readonly services: Readonly<Record<'created' | 'deleted', readonly string[]>>;

  constructor(
    { count, omitted, services, directPaths }: Pick<DryRun, 'count' | 'omitted' | 'services' | 'directPaths'>,
    before: Routing,
    after: Routing,
  ) {
    super('a dry run changes nothing');
    this.count = count;
    this.services = services;
    this.before = before;
    this.after = after;
    this.omitted = omitted;
    this.directPaths = directPaths;
  }

  *effect(networks: Networks, shown = (state: Routing) => state): Work<Effect> {
    const effect = yield* effectOf(shown(this.before), shown(this.after), networks);
    return {
      ...effect,
      ...(this.omitted > 0 && { omitted_gateways: this.omitted }),
      ...(this.directPaths && { direct_paths: this.directPaths }),
    };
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
  const before = yield* routingWithBlocked(views, was);
  const omitted = omittedBranches(before, staged.views);
  const after = yield* routingWithBlocked(staged.views, is, omitted);
  const namesIn = (state: Views, wanted: AnyNewEvent['type']) =>
    routed.flatMap(({ type, entity }) => {
      const service = type === wanted ? state.services.get(entity as ServiceId) : undefined;
      return service && !service.connects ? service.name : [];
    });
  const summary = {
    count: events.length,
    omitted: omitted.size,
    directPaths: changeOfDirectPaths(views, staged.views),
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
