/** Creates, changes and deletes sites. The caller ends the transaction with `relink`. */

import type { PeerId, SiteId } from '../../../events/brand.ts';
import type { EventData } from '../../../events/catalogue.ts';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { ArcticError } from '../../../events/errors.ts';
import { canonicalIp } from '../../../events/net/uplinks.ts';
import { ALL_SITES, namesSites } from '../../../events/sites.ts';
import type { Work } from '../../../events/slices.ts';
import { isId } from '../../../events/text/describe.ts';
import type { SiteView, Views } from '../../../projections/views.ts';
import { rulesWithoutSite } from '../access/site-deletion.ts';
import { requireClientNetworks, requireSiteNetworks } from '../client-networks.ts';
import type { DecisionContext } from '../decision.ts';
import { requireChangeable } from '../gate.ts';
import { requirePeer } from '../peers.ts';
import { sameValue } from '../same-value.ts';
import type { Transaction } from '../staged-views.ts';
import { gatewayEvents, leavingEvents, networksEvent } from './gateways.ts';
import { dropRoute } from './links.ts';
import { findSite, invalid, requireSite } from './lookup.ts';

/** An omitted setting keeps its value. */
export interface SiteSettings {
  readonly name?: string | undefined;
  readonly gateway_ids?: readonly string[] | undefined;
  readonly networks?: readonly string[] | undefined;
  readonly shared_address?: string | null | undefined;
}

/** The two lists apply to the present networks, so one such change never undoes another. */
export interface SiteChange extends SiteSettings {
  readonly add_networks?: readonly string[] | undefined;
  readonly remove_networks?: readonly string[] | undefined;
}

function networksAfter(site: SiteView, { networks, add_networks, remove_networks }: SiteChange) {
  if (!add_networks && !remove_networks)
    return networks ? requireSiteNetworks(networks, '/networks') : site.networks;
  if (networks)
    throw invalid(
      '/networks',
      'a whole list of networks cannot be combined with networks to add or remove. Give one or the other.',
    );
  const added = requireClientNetworks(add_networks ?? [], '/add_networks');
  const removed = requireClientNetworks(remove_networks ?? [], '/remove_networks');
  const present: readonly string[] = site.networks;
  // The operator would believe that a mistyped network is disconnected.
  const unknown = removed.find((cidr) => !present.includes(cidr) || added.includes(cidr));
  if (unknown !== undefined)
    throw invalid(
      '/remove_networks',
      added.includes(unknown)
        ? `${unknown} cannot be both added and removed. Name it once.`
        : `cannot remove ${unknown} from site ${site.name}, which has ${present.join(', ')}. Name one of those networks.`,
    );
  const kept = present.filter((cidr) => !removed.includes(cidr));
  return requireSiteNetworks([...added, ...kept], add_networks ? '/add_networks' : '/remove_networks');
}

function requireFreeName(views: Views, name: string): string {
  if (name === ALL_SITES || isId(name))
    throw invalid(
      '/name',
      `a site cannot be named ${JSON.stringify(name)}, because routes would misread that name. Choose another name.`,
    );
  if (findSite(views, name) === undefined) return name;
  throw new ArcticError(
    'ALREADY_EXISTS',
    `the name ${JSON.stringify(name)} is already used by another site. Choose another name.`,
    [{ pointer: '/name', message: 'is taken' }],
  );
}

function requireSharedAddress(given: string): string {
  const address = canonicalIp(given);
  if (address !== undefined) return address;
  throw invalid(
    '/shared_address',
    `the shared address ${JSON.stringify(given)} is not an IP address. Give the virtual address of keepalived without its prefix length, such as 10.1.0.1.`,
  );
}

/** By default the site has this host as its gateway, and the name and the client networks of its gateways. */
export function* createSite(
  transaction: Transaction,
  settings: SiteSettings,
  context: DecisionContext,
): Work<SiteId> {
  const { views, add } = transaction;
  requireChangeable(views, context);
  const { gateway_ids = [context.localPeer] } = settings;
  const peers = gateway_ids.map((id) => requirePeer(views, id as PeerId));
  const { name = peers[0]?.name ?? '', networks = peers.flatMap((peer) => peer.client_networks ?? []) } =
    settings;
  const id = `site_${context.ids.ulid()}` as SiteId;
  yield* add([{ type: 'site.created', entity: id, data: { name: requireFreeName(views, name) } }]);
  yield* updateSite(transaction, id, { ...settings, gateway_ids, networks }, context);
  return id;
}

export function* updateSite(
  { views, add }: Transaction,
  named: string,
  settings: SiteChange,
  context: DecisionContext,
): Work<SiteId> {
  requireChangeable(views, context);
  const site = requireSite(views, named);
  const data: EventData['site.updated'] = {};
  if (settings.name !== undefined && settings.name !== site.name)
    data.name = requireFreeName(views, settings.name);
  const address =
    settings.shared_address == null ? settings.shared_address : requireSharedAddress(settings.shared_address);
  if (address !== undefined && address !== site.shared_address) data.shared_address = address;
  if (Object.keys(data).length > 0) yield* add([{ type: 'site.updated', entity: site.id, data }]);

  const networks = networksAfter(site, settings);
  const gateways = [...new Set(settings.gateway_ids ?? site.gateways)] as PeerId[];
  const holder = gateways[0] ?? views.peers.list().find(({ site_id }) => site_id === site.id)?.id;
  if (holder === undefined || !sameValue(gateways.toSorted(), site.gateways.toSorted()))
    yield* add(gatewayEvents(views, site, gateways, networks, context));
  else if (!sameValue(networks, site.networks)) yield* add([networksEvent(holder, networks)]);
  return site.id;
}

/** The settings that a command has named, with the values that the site has after it. */
export function namedSiteEvents(views: Views, id: SiteId, settings: SiteChange): readonly AnyNewEvent[] {
  const site = requireSite(views, id);
  const [gateway] = site.gateways;
  return [
    ...(['name', 'shared_address'] as const)
      .filter((field) => settings[field] !== undefined)
      .map((field): AnyNewEvent => ({ type: 'site.updated', entity: id, data: { [field]: site[field] } })),
    ...(settings.gateway_ids ? site.gateways : []).map(
      (entity): AnyNewEvent => ({ type: 'peer.site_set', entity, data: { site_id: id } }),
    ),
    ...((settings.networks ?? settings.add_networks) && gateway
      ? [networksEvent(gateway, site.networks)]
      : []),
  ];
}

function refuseDeletingHub(views: Views, { id, name }: SiteView): void {
  const { layout, all } = views.sites();
  if (layout?.hub_id !== id || all.length === 1) return;
  throw new ArcticError(
    'INVALID_REQUEST',
    `cannot delete site ${name}: it is the hub of the other sites. First run 'arctic sites connect --hub SITE' or 'arctic sites disconnect'.`,
  );
}

/** Deletes the site with its routes to other sites, and every route that names it. Its gateways stay members. */
export function* deleteSite(
  transaction: Transaction,
  named: string,
  context: DecisionContext,
  keepsRoutes = false,
): Work<SiteId> {
  const { views, add } = transaction;
  requireChangeable(views, context);
  const site = requireSite(views, named);
  refuseDeletingHub(views, site);
  const gateways = views.peers.list().flatMap(({ id, site_id }) => (site_id === site.id ? id : []));
  for (const { id, source_peer_id } of keepsRoutes ? [] : views.services.list()) {
    for (const route of views.routes.ofService(id).filter(namesSites))
      if (gateways.includes(source_peer_id) || [route.source_site_id, route.dest_site_id].includes(site.id))
        yield* dropRoute(transaction, route);
    yield;
  }
  // Other services that keep addresses still need the networks of their entry.
  const heir = views.services
    .list()
    .find((one) => one.keep_source && site.gateways.includes(one.source_peer_id));
  yield* add([
    ...rulesWithoutSite(views, site.id, context),
    ...gateways.flatMap((id) => leavingEvents(id, id === heir?.source_peer_id ? site.networks : [])),
    { type: 'site.deleted', entity: site.id, data: {} },
  ]);
  return site.id;
}
