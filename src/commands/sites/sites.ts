/** Creates, changes and deletes sites. Run it in `changingSites`. */

import type { EventData } from '../../../events/catalogue.ts';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { spelledNetworks } from '../../../projections/sites/mappings.ts';
import type { RouteView, SiteView, Views } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId, SiteId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { seenPart } from '../../vocabulary/net/mapping.ts';
import { ADDED_SITE_SETTINGS, type ListEdits } from '../../vocabulary/site-settings.ts';
import { namesSites } from '../../vocabulary/sites.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import { rulesWithoutSite } from '../access/site-deletion.ts';
import { requireClientNetworks, requireSiteNetworks } from '../client-networks.ts';
import type { DecisionContext } from '../decision.ts';
import { requireChangeable } from '../gate.ts';
import { requirePeer } from '../peers.ts';
import { sameValue } from '../same-value.ts';
import type { Transaction } from '../staged-views.ts';
import { dropRoute } from './connections.ts';
import { gatewayEvents, leavingEvents, networksEvent } from './gateways.ts';
import { invalid, requireSite } from './lookup.ts';
import { requireFreeName, type SiteSettings, valuesAfter } from './settings.ts';

export interface SiteChange extends SiteSettings, ListEdits {
  /** Networks of other sites, which lose them in the same transaction. */
  readonly take_networks?: readonly string[] | undefined;
}

const addedEvent = ({ field, added }: (typeof ADDED_SITE_SETTINGS)[number], entity: SiteId, value: unknown) =>
  ({ type: added.event, entity, data: { [field]: value } }) as AnyNewEvent;

const declaredEvent = (entity: SiteId, networks: readonly string[]): AnyNewEvent => ({
  type: 'site.networks_declared',
  entity,
  data: { declared_networks: [...networks] },
});

function* giveUp(transaction: Transaction, cidr: string, taker: SiteView, context: DecisionContext): Work {
  const owners = transaction.views.sites().all.filter(({ networks }) => networks.some((one) => one === cidr));
  if (owners.length === 0)
    throw invalid(
      '/take_networks',
      `cannot move ${cidr} to site ${taker.name}: no site has exactly that network. Check 'arctic sites list', or use --add-networks.`,
    );
  for (const { id, name, networks } of owners.filter((one) => one.id !== taker.id)) {
    if (networks.length === 1)
      throw invalid(
        '/take_networks',
        `cannot move ${cidr}: it is the only network of site ${name}. Give that site another network first, or run 'arctic sites delete ${shellWord(name)}'.`,
      );
    yield* updateSite(transaction, id, { remove_networks: [cidr] }, context);
  }
}

/** By default the site has this host as its gateway, and the name and the client networks of its gateways. Without a gateway, it waits for one. */
export function* createSite(
  transaction: Transaction,
  settings: SiteSettings,
  context: DecisionContext,
): Work<SiteId> {
  const { views, add } = transaction;
  requireChangeable(views, context);
  const { gateway_ids = [context.localPeer] } = settings;
  if (gateway_ids.length === 0 && (settings.name === undefined || !settings.networks?.length))
    throw invalid(
      settings.name === undefined ? '/name' : '/networks',
      'a site without a gateway needs a name and at least one network. Give both, or name a gateway.',
    );
  const peers = gateway_ids.map((id) => requirePeer(views, id as PeerId));
  const {
    name = peers[0]?.name ?? '',
    networks = requireSiteNetworks(
      peers.flatMap((peer) => peer.client_networks ?? []),
      '/networks',
    ),
  } = settings;
  const id = `site_${context.ids.ulid()}` as SiteId;
  yield* add([{ type: 'site.created', entity: id, data: { name: requireFreeName(views, name) } }]);
  yield* updateSite(transaction, id, { ...settings, gateway_ids, networks }, context);
  return id;
}

export function* updateSite(
  transaction: Transaction,
  named: string,
  settings: SiteChange,
  context: DecisionContext,
): Work<SiteId> {
  const { views, add } = transaction;
  requireChangeable(views, context);
  const site = requireSite(views, named);
  const taken = requireClientNetworks(settings.take_networks ?? [], '/take_networks');
  const moved = (taken.length > 0 ? views.sites().all : [])
    .flatMap((one) => spelledNetworks(one))
    .filter((item) => taken.includes(seenPart(item)));
  for (const cidr of taken) yield* giveUp(transaction, cidr, site, context);
  const change = {
    ...settings,
    ...(taken.length > 0 && { add_networks: [...moved, ...(settings.add_networks ?? [])] }),
  };
  const gateways = [...new Set(settings.gateway_ids ?? site.gateways)] as PeerId[];
  const holder = gateways[0] ?? views.peers.list().find(({ site_id }) => site_id === site.id)?.id;
  const mayBeHub = holder !== undefined && (views.sites().layout?.hub_id ?? site.id) === site.id;
  const { networks, ...values } = valuesAfter(views, site, change, mayBeHub);
  const data: EventData['site.updated'] = {};
  if (values.name !== site.name) data.name = values.name;
  if (values.shared_address !== site.shared_address) data.shared_address = values.shared_address;
  if (Object.keys(data).length > 0) yield* add([{ type: 'site.updated', entity: site.id, data }]);

  if (!sameValue(gateways.toSorted(), site.gateways.toSorted()))
    yield* add(gatewayEvents(views, site, gateways, networks));
  else if (!sameValue(networks, site.networks))
    yield* add([holder ? networksEvent(holder, networks) : declaredEvent(site.id, networks)]);

  for (const row of ADDED_SITE_SETTINGS) {
    const value = values[row.field] ?? row.default;
    if (sameValue(value, site[row.field] ?? row.default)) continue;
    yield* add([addedEvent(row, site.id, value)]);
  }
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
    ...ADDED_SITE_SETTINGS.filter(({ field }) => settings[field] !== undefined).map((row) =>
      addedEvent(row, id, site[row.field] ?? row.default),
    ),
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

/** Deletes the site with the routes of its connections, its routes to other sites, and every route that names it. Its gateways stay members. */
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
  for (const { id, source_peer_id, connects } of keepsRoutes ? [] : views.services.list()) {
    const isEnding = connects !== undefined && [connects.site_id, connects.to_site_id].includes(site.id);
    const namesIt = (route: RouteView): boolean =>
      namesSites(route) &&
      (gateways.includes(source_peer_id) || [route.source_site_id, route.dest_site_id].includes(site.id));
    for (const route of views.routes.ofService(id))
      if (!route.is_derived && (isEnding || namesIt(route))) yield* dropRoute(transaction, route);
    yield;
  }
  // Other services that keep addresses still need the networks of their entry.
  const heir = views.services
    .list()
    .find(
      (one) =>
        one.keep_source &&
        site.gateways.includes(one.source_peer_id) &&
        (!one.connects || views.routes.ofService(one.id).some(({ is_derived }) => !is_derived)),
    );
  yield* add([
    ...rulesWithoutSite(views, site.id, context),
    ...gateways.flatMap((id) => leavingEvents(id, id === heir?.source_peer_id ? site.networks : [])),
    { type: 'site.deleted', entity: site.id, data: {} },
  ]);
  return site.id;
}
