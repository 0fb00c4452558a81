/** Decides between which gateways a direct path may form by itself. Pure. */
import type { PeerId, SiteId } from '../../src/vocabulary/brand.ts';
import type { WayReason } from '../../src/vocabulary/direct-paths.ts';
import { memoEach } from '../desired/memo.ts';
import { namedExits } from '../desired/relevant.ts';
import type { Connections, Views } from '../views.ts';
import { isHub } from './layout.ts';
import { isToInternet, tableOf } from './table.ts';

/** The branches whose connection to or from the hub has a limit. A second way would double it. */
const limitedIn = memoEach(
  ({ byId }: Connections) =>
    new Set(
      [...byId.values()]
        .filter((one) => !one.is_direct && !isToInternet(one) && one.service.bandwidth_limit_mbps > 0)
        .flatMap(({ from, to }) => [from, to]),
    ),
);

/** Of two gateways, the one with the shared address comes first. */
export function gatewaysOf(
  views: Pick<Views, 'sites' | 'peers'>,
  site: SiteId | undefined,
): readonly PeerId[] {
  const isIdle = (peer: PeerId): number => Number(!views.peers.get(peer)?.is_active_gateway);
  return (views.sites().get(site)?.gateways ?? []).toSorted((a, b) => isIdle(a) - isIdle(b));
}

/** Whether both are gateways of two connected sites, and neither site is the hub. */
export function areBranches(views: Pick<Views, 'sites' | 'peers'>, ...gateways: readonly [PeerId, PeerId]) {
  const sites = views.sites();
  const [one, other] = gateways.map((id) =>
    views.peers.get(id)?.membership === 'member' ? tableOf(sites).siteOf(id)?.id : undefined,
  );
  const hub = sites.hasTable ? sites.layout?.hub_id : undefined;
  return new Set([one, other, hub, undefined]).size === 4;
}

/** Whether a tunnel between the two can only be a direct path or a link. */
export const hasOnlyDirectPath = (views: Views, ...gateways: readonly [PeerId, PeerId]): boolean =>
  areBranches(views, ...gateways) &&
  !gateways.some((id) => isHub(views.sites().layout, views.peers.get(id)?.site_id)) &&
  !views.services
    .list()
    .some(
      (one) => !one.connects && gateways.every((id) => [one.source_peer_id, ...namedExits(one)].includes(id)),
    );

/** For the gateways of two branches. Undefined if the configuration allows the path. A link needs no such permission. */
export function whyNoPath(
  views: Pick<Views, 'sites' | 'peers' | 'connections'>,
  ...gateways: readonly [PeerId, PeerId]
): WayReason | undefined {
  const { layout } = views.sites();
  const peers = gateways.map((id) => views.peers.get(id));
  if (layout?.direct_paths !== 'auto') return 'off';
  if (layout.branches_reach === 'hub' && !peers.some((one) => isHub(layout, one?.site_id))) return 'apart';
  if (peers.some((one) => one?.site_id && limitedIn(views.connections()).has(one.site_id))) return 'limited';
  return peers.some((one) => one?.uplinks?.length) ? 'uplinks' : undefined;
}

/** Counts the branches of both states that lose or gain the use of direct paths. Undefined if none does. */
export function changeOfDirectPaths(before: Views, after: Views) {
  const hubs = [before, after].map((views) => views.sites().layout?.hub_id);
  const changed = (hubs.includes(undefined) ? [] : before.sites().all).flatMap(({ id, gateways: [one] }) => {
    if (one === undefined || hubs.includes(id) || after.peers.get(one)?.site_id !== id) return [];
    const [was, is] = [before, after].map((views) => whyNoPath(views, one, one));
    // The access rules tell the effect of keeping the branches apart.
    return (was === undefined) === (is === undefined) || [was, is].includes('apart') ? [] : is === undefined;
  });
  const allowed = changed.filter(Boolean).length;
  return changed.length === 0 ? undefined : { ended: changed.length - allowed, allowed };
}
