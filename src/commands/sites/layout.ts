import type { AnyNewEvent } from '../../../events/envelope.ts';
import { countedAfterMove, tellsBranches } from '../../../projections/sites/layout.ts';
import { connectionsIn, isAdoptable } from '../../../projections/sites/stored-connections.ts';
import {
  connectionKey,
  connectionsAmong,
  isToInternet,
  networksReached,
} from '../../../projections/sites/table.ts';
import type { RouteView, SiteView, Views } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { SiteId } from '../../vocabulary/brand.ts';
import type { DirectPaths } from '../../vocabulary/direct-paths.ts';
import { newRouteKey } from '../../vocabulary/ids.ts';
import { isNarrowed, isWithin } from '../../vocabulary/net/route-choice.ts';
import { ALL_SITES, type BranchReach, namesSites } from '../../vocabulary/sites.ts';
import { freeName } from '../../vocabulary/text/free-name.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { DecisionContext } from '../decision.ts';
import { requireChangeable } from '../gate.ts';
import { isMember, requirePeer } from '../peers.ts';
import { isBeforeGate } from '../release-gate.ts';
import { decideUpdateService } from '../services.ts';
import type { Transaction } from '../staged-views.ts';
import { bindingEvents } from './binding.ts';
import { requireHubGateway } from './gateways.ts';
import { findSite, invalid, requireSite } from './lookup.ts';
import {
  directPathsEvent,
  linkEvent,
  setDirectPaths,
  setLinks,
  setStandbyHub,
  standbyEvent,
} from './second-paths.ts';
import { createSite, updateSite } from './sites.ts';

export interface LayoutSettings {
  /** A site, or the id of its gateway. Null disconnects the sites. By default the present hub, or else this host's site. */
  readonly hub?: string | null | undefined;
  readonly branches_reach?: BranchReach | undefined;
  /** Null removes it. If it becomes the hub, the former hub takes its place. */
  readonly standby_hub?: string | null | undefined;
  /** By default `auto` for sites that were not connected, and otherwise unchanged. */
  readonly direct_paths?: DirectPaths | undefined;
  /** All pairs of branches that have a link. */
  readonly links?: readonly (readonly string[])[] | undefined;
  /** Makes a site of every member with client networks, and replaces their address routes. */
  readonly adopt?: boolean | undefined;
}

function requireHub(views: Views, named: string): SiteView {
  const peer = views.peers.list().find((one) => isMember(one) && [one.id, one.name].includes(named));
  const hub = findSite(views, named) ?? views.sites().get(peer?.site_id);
  if (hub === undefined && peer !== undefined)
    throw invalid(
      '/hub',
      `${peer.name} cannot be the hub: it is no gateway of a site. First run 'arctic sites create NAME --gateways ${peer.id} --networks CIDR,...'.`,
    );
  return hub ?? requireSite(views, named);
}

function* adoptPeers(transaction: Transaction, context: DecisionContext): Work {
  const { views } = transaction;
  for (const peer of views.peers.list()) {
    if (!isMember(peer) || peer.site_id !== undefined || !peer.client_networks?.length) continue;
    const name = freeName(peer.name, (one) => one === ALL_SITES || findSite(views, one) !== undefined);
    yield* createSite(transaction, { name, gateway_ids: [peer.id] }, context);
  }
}

/** The oldest ordinary service that keeps addresses becomes a new connection to or from the hub, and loses its copies of that route. */
function* adoptServices({ base, views, add }: Transaction, context: DecisionContext): Work {
  const present = new Set(connectionsIn(base).map(connectionKey));
  const begun = connectionsAmong(views.sites()).filter(
    (one) => !one.is_direct && !isToInternet(one) && !present.has(connectionKey(one)),
  );
  const byEntry = Map.groupBy(views.services.list(), ({ source_peer_id }) => source_peer_id);
  for (const connection of begun) {
    const { entry, to, dest_site_id } = connection;
    const service = byEntry
      .get(entry)
      ?.find(
        (one) => !one.connects && views.peers.get(one.target_peer_id)?.site_id === to && isAdoptable(one),
      );
    if (service === undefined) continue;
    // While branches are kept apart, a route to another branch is an exception, and stays.
    const reached = views.sites().layout?.branches_reach === 'hub' ? to : dest_site_id;
    const networks = networksReached(views.sites(), reached, entry);
    const isCopy = ({ dest_cidr, ...route }: RouteView): boolean =>
      !namesSites(route) &&
      !isNarrowed(route) &&
      networks.some((cidr) => dest_cidr && isWithin(dest_cidr, cidr));
    const data = { service_id: service.id };
    const route = {
      key: newRouteKey(context.ids),
      id: views.routes.nextNumber(service.id),
      source_cidr: null,
      include_local: false,
    };
    yield* add([
      ...decideUpdateService(views, service.id, { on_failure: 'reject' }, context).events,
      ...views.routes
        .ofService(service.id)
        .filter(isCopy)
        .map(({ key }): AnyNewEvent => ({ type: 'route.deleted', entity: key, data })),
      ...bindingEvents(views, connection, service, [route as RouteView]),
    ]);
  }
}

/** Run it in `changingSites`. */
export function* setLayout(
  transaction: Transaction,
  settings: LayoutSettings,
  context: DecisionContext,
): Work {
  const { views, add } = transaction;
  requireChangeable(views, context);
  const { layout } = views.sites();
  const {
    hub: named = layout?.hub_id ?? context.localPeer,
    branches_reach = layout?.branches_reach ?? 'all',
  } = settings;
  if (settings.adopt) yield* adoptPeers(transaction, context);
  const hub = named === null ? undefined : requireHub(views, named);
  if (hub?.gateways.length === 0)
    throw invalid(
      '/hub',
      `site ${hub.name} cannot be the hub: it has no gateway. Give it one, or choose another site with --hub.`,
    );
  const empty = hub && views.sites().all.find((one) => one !== hub && one.networks.length === 0);
  if (empty)
    throw invalid(
      '/hub',
      `site ${empty.name} cannot be a branch: it has no network. First run 'arctic sites update ${shellWord(empty.name)} --networks CIDR,...'.`,
    );
  for (const id of hub?.gateways ?? []) requireHubGateway(requirePeer(views, id));
  const moved = layout && hub && hub.id !== layout.hub_id ? [requireSite(views, layout.hub_id), hub] : [];
  if (layout && hub && tellsBranches(branches_reach, views.accessRules()))
    // A value that this transaction has set, as a rollback does, is meant for the new hub.
    for (const site of moved.filter(
      ({ id, counts_as }) => counts_as === transaction.base.sites().get(id)?.counts_as,
    ))
      yield* updateSite(
        transaction,
        site.id,
        { counts_as: countedAfterMove(site, layout.hub_id, hub.id) },
        context,
      );
  // The roles that end are ended in the log, so that no later move of the hub brings them back.
  const ends = (site: SiteId): boolean => hub === undefined || site === hub.id;
  const isPromoted = layout?.standby_hub_id !== undefined && ends(layout.standby_hub_id);
  yield* add([
    ...(isPromoted ? [standbyEvent(null)] : []),
    ...(hub === undefined && layout?.direct_paths ? [directPathsEvent('off')] : []),
    ...(layout?.links ?? []).filter((pair) => pair.some(ends)).map((pair) => linkEvent(pair, false)),
  ]);
  if (hub?.id !== layout?.hub_id || (layout !== undefined && branches_reach !== layout.branches_reach))
    yield* add([
      { type: 'site.layout_set', entity: 'sites', data: { hub_id: hub?.id ?? null, branches_reach } },
    ]);
  const former = isPromoted && hub ? views.sites().get(layout.hub_id) : undefined;
  const { standby_hub = former?.gateways.length ? former.id : undefined, links } = settings;
  if (standby_hub !== undefined) yield* setStandbyHub(transaction, standby_hub);
  if (links !== undefined) yield* setLinks(transaction, links);
  // An adopted cluster already carries traffic, and its operator may filter that at the hub.
  const isNew = hub && layout === undefined && !settings.adopt && !isBeforeGate(views);
  const { direct_paths = isNew ? 'auto' : undefined } = settings;
  if (direct_paths !== undefined) yield* setDirectPaths(transaction, direct_paths);
  if (settings.adopt) yield* adoptServices(transaction, context);
}

/** The layout after a command that has named a part of it. */
export function namedLayoutEvents(
  views: Views,
  { hub, branches_reach, standby_hub, direct_paths }: LayoutSettings,
): readonly AnyNewEvent[] {
  const { layout } = views.sites();
  if (layout === undefined) return [];
  const data = { hub_id: layout.hub_id, branches_reach: layout.branches_reach };
  return [
    ...((hub ?? branches_reach) ? [{ type: 'site.layout_set', entity: 'sites', data } as const] : []),
    ...(standby_hub === undefined ? [] : [standbyEvent(layout.standby_hub_id ?? null)]),
    ...(direct_paths === undefined || isBeforeGate(views)
      ? []
      : [directPathsEvent(layout.direct_paths ?? 'off')]),
  ];
}
