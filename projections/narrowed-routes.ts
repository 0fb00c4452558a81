import { CATALOGUE } from '../events/catalogue.ts';
import type { LogReader } from '../events/log/contract.ts';
import { ADDS_ROUTE } from '../events/log/outline.ts';
import type { PeerId, ServiceId } from '../src/vocabulary/brand.ts';
import { supports } from '../src/vocabulary/features.ts';
import { isNarrowed } from '../src/vocabulary/net/route-choice.ts';
import { namesSites } from '../src/vocabulary/sites.ts';
import { namedExits } from './desired/relevant.ts';
import { Fold } from './fold.ts';
import type { Views } from './views.ts';

const MOST_NAMED = 10;

/** The kinds of routes that older agents ignore. */
const KINDS = {
  narrowedRoutes: { is: isNarrowed, type: 'route.narrow_added' },
  sites: { is: namesSites, type: 'route.site_added' },
} as const;
export type RouteFeature = keyof typeof KINDS;
export const ROUTE_FEATURES = Object.keys(KINDS) as readonly RouteFeature[];

/** `web/3, web/4`: the routes of these services that need the feature. Undefined if they have none. */
export function narrowedRoutesText(
  views: Views,
  services: readonly ServiceId[],
  feature: RouteFeature,
): string | undefined {
  const names: string[] = [];
  let count = 0;
  for (const service of services)
    for (const route of views.routes.eachOf(service))
      if (KINDS[feature].is(route) && ++count <= MOST_NAMED)
        names.push(`${views.services.get(service)?.name}/${route.id}`);
  if (count === 0) return undefined;
  return `${names.join(', ')}${count > MOST_NAMED ? ` and ${count - MOST_NAMED} more` : ''}`;
}

/** The same for the services that enter or exit at a peer. */
function narrowedRoutesAt(views: Views, peer: PeerId, feature: RouteFeature): string | undefined {
  const own = views.services.list().filter((one) => [one.source_peer_id, ...namedExits(one)].includes(peer));
  return narrowedRoutesText(
    views,
    own.map(({ id }) => id),
    feature,
  );
}

/** The same at the host of a log, without an agent. */
export function narrowedRoutesOfHost(
  log: Pick<LogReader, 'pages' | 'claims' | 'origin'>,
  feature: RouteFeature = 'narrowedRoutes',
): string | undefined {
  const [first] = log.pages({ types: [KINDS[feature].type], limit: 1 });
  if (first === undefined || first.length === 0) return undefined;
  const fold = new Fold(log.claims());
  const services = Object.keys(CATALOGUE).filter((type) => type.startsWith('service.'));
  for (const page of log.pages({ types: [...services, ...ADDS_ROUTE, 'route.deleted'], stream: 'config' }))
    for (const event of page) fold.apply(event);
  return narrowedRoutesAt(fold, log.origin, feature);
}

/** A forced downgrade leaves such a peer, and so does a change that was made at an older host or during a partition. */
export const ignoredRoutes = (views: Views) =>
  views.peers.list().flatMap(({ id, name, membership, agent_version }) => {
    if (membership !== 'member' || agent_version === undefined) return [];
    const routes = ROUTE_FEATURES.filter((feature) => !supports(agent_version, feature)).flatMap(
      (feature) => narrowedRoutesAt(views, id, feature) ?? [],
    );
    return routes.length === 0 ? [] : [{ peer: name, routes: routes.join(', ') }];
  });
