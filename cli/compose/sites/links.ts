/** Completes the services of a file with those that the agent's decisions derive from its sites. Pure. */

import { linkKey, linkServices } from '../../../projections/sites/links.ts';
import type { RouteView, Views } from '../../../projections/views.ts';
import { adoptServices } from '../../../src/commands/sites/layout.ts';
import { relink } from '../../../src/commands/sites/links.ts';
import { deleteSite } from '../../../src/commands/sites/sites.ts';
import { type Transaction, transactionOn } from '../../../src/commands/staged-views.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { ServiceId } from '../../../src/vocabulary/brand.ts';
import { choiceOf } from '../../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES } from '../../../src/vocabulary/sites.ts';
import type { ServiceState } from '../cluster-state.ts';
import { type RouteSpec, type ServiceSpec, settingsFrom } from '../spec.ts';
import { isSameValue, type SitePlan } from './plan.ts';
import { isLinkRoute, linkRoute, linkService, linksOf, servesLink } from './spec.ts';
import { planContext, serviceEvents, viewsOf, withSites } from './staged.ts';

interface Services {
  readonly services: readonly (ServiceSpec & { readonly id?: string })[];
  readonly removable: (service: ServiceState) => boolean;
}

/** For a file without `sites`: every link stays, and a listed one keeps its route. */
export function keepLinks(file: Services, current: readonly ServiceState[], { before }: SitePlan): Services {
  const branchOf = (id: string) => before.find(({ services }) => services.includes(id));
  const links = current.filter(({ id }) => branchOf(id));
  const listed = file.services.map((service) => {
    const link = links.find(({ name }) => name === service.name);
    if (link?.source_peer !== service.source_peer) return service;
    const { name = '', gateways = [] } = branchOf(link.id) ?? {};
    const routeTo = (site: string) => link.routes.find((one) => isLinkRoute(one, site));
    const route = (gateways.includes(link.source_peer) ? undefined : routeTo(name)) ?? routeTo(ALL_SITES);
    const isListed =
      !route || service.narrowed || service.routes.some((one) => isLinkRoute(one, route.dest_site ?? ''));
    return isListed ? service : { ...service, routes: [...service.routes, route] };
  });
  const unlisted = links.filter(({ name }) => !file.services.some((one) => one.name === name));
  return { ...file, services: [...listed, ...unlisted] };
}

const specOf = (route: RouteView): RouteSpec => ({
  ...linkRoute(route),
  ...choiceOf(route),
  source_cidr: route.source_cidr ?? null,
  ...(route.source_site_id && { source_site: route.source_site_id }),
});

const linkKeys = (views: Views) =>
  new Map<string, string>(linkServices(views).map((one) => [one.service.id, linkKey(one)]));

/** The views after the agent's decisions. A listed service has its index for an id. */
function relinked(
  file: Services,
  current: readonly ServiceState[],
  sites: SitePlan,
  members: readonly string[],
): Views {
  const { before, after } = sites;
  const { views, peers } = viewsOf(members, before, current);
  const context = planContext();
  // Another order of the same gateways is no change.
  const ordered = before.map((site) => ({
    ...site,
    gateways: after.find(({ gateways }) => isSameValue(gateways, site.gateways))?.gateways ?? site.gateways,
  }));
  const base = withSites(views, peers, ordered);
  const deleting = transactionOn(
    withSites(
      views,
      peers,
      before.map((site) => ({ ...site, hub: false })),
    ),
  );
  for (const { id, name } of before)
    if (!after.some((site) => site.id === id)) atOnce(deleteSite(deleting, name, context));

  const transaction = { ...transactionOn(withSites(deleting.views, peers, after)), base };
  const drop = (services: readonly ServiceState[]) =>
    atOnce(transaction.add(services.map(({ id }) => ({ type: 'service.deleted', entity: id, data: {} }))));
  const written = new Set(file.services.map(({ name }) => name));
  drop(current.filter(({ name }) => written.has(name)));
  // A listed service only holds its name and its link, so that no decision adopts it or copies its settings.
  const wanted = linksOf(after);
  for (const [index, service] of file.services.entries()) {
    const link = wanted.find((one) => servesLink(one, service));
    const holder = link ? linkService(link) : { ...service, keep_source: false, routes: [] };
    atOnce(transaction.add(serviceEvents(String(index), { ...holder, name: service.name })));
  }
  // The present links change first. New ones come last, because a service may be adopted, or be pruned and give up its name.
  const trial = { ...transactionOn(transaction.views), base };
  atOnce(relink(trial, context));
  const exists = (id: unknown) => transaction.views.services.get(id as ServiceId) !== undefined;
  atOnce(
    transaction.add(
      trial.events.filter(({ entity, data }) => exists('service_id' in data ? data.service_id : entity)),
    ),
  );
  const settled = linkKeys(transaction.views);
  atOnce(adoptServices(transaction, context));
  const links = linkKeys(transaction.views);
  drop(current.filter((service) => !links.has(service.id) && file.removable(service)));
  // Unlike `sites connect`, a file does not restore an exit that an operator has taken from a link.
  const add: Transaction['add'] = (events) =>
    transaction.add(events.filter(({ type, entity }) => type === 'service.deleted' || !settled.has(entity)));
  atOnce(relink({ ...transaction, add }, context, true));
  return transaction.views;
}

/** For a file with `sites`. Each link is the listed service, or else the one that the agent would keep, adopt or create. */
export function deriveLinks(
  file: Services,
  current: readonly ServiceState[],
  sites: SitePlan,
  members: readonly string[],
): Services {
  const views = relinked(file, current, sites, members);
  const links = linkKeys(views);
  const removable = (service: ServiceState) =>
    !views.services.get(service.id as ServiceId) || (!links.has(service.id) && file.removable(service));
  // A link that is listed under a new name is renamed.
  const listed = file.services.map((service, index): Services['services'][number] => {
    const key = links.get(String(index));
    const old = key && current.find(({ id }) => links.get(id) === key);
    if (!old || current.some(({ name }) => name === service.name)) return service;
    return { ...service, id: old.id, locked: service.locked || (old.locked && !service.unlocks) };
  });
  const taken = new Set(listed.flatMap(({ id }, index) => [id, String(index)]));
  const byId = new Map(current.map((service) => [service.id, service]));
  const derived = views.services.list().flatMap((row) => {
    const old = byId.get(row.id);
    const routes = views.routes
      .ofService(row.id)
      .map((route) => ({ ...(old?.routes[route.id] ?? specOf(route)), priority: route.priority }));
    const isOutside = old && !links.has(old.id) && (removable(old) || routes.length === old.routes.length);
    if (isOutside || taken.has(row.id)) return [];
    const narrowed = links.has(row.id) && !routes.some((one) => isLinkRoute(one, row.site_link ?? ''));
    const settings = settingsFrom(({ setting }) => row[setting.field]);
    return { ...settings, routes, ...(narrowed && { narrowed }), ...(old && { id: old.id }) };
  });
  return { services: [...listed, ...derived], removable };
}
