/** Checks the sites of a file with the agent's decisions, and recognizes the listed services that connect them. */

import { isToInternet } from '../../../projections/sites/table.ts';
import { internetEvents } from '../../../src/commands/sites/internet.ts';
import { setLink, setStandbyHub } from '../../../src/commands/sites/second-paths.ts';
import { type SiteChange, updateSite } from '../../../src/commands/sites/sites.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { SITE_SETTINGS } from '../../../src/vocabulary/site-settings.ts';
import { ALL_SITES } from '../../../src/vocabulary/sites.ts';
import { didYouMean } from '../../../src/vocabulary/text/suggest.ts';
import { attempt, type Refuse, refuseTwice, type Trial } from '../checks.ts';
import type { Range } from '../diagnostic.ts';
import type { ParsedFile, ParsedPeer, ParsedService, ParsedSite } from '../document.ts';
import type { PeerSpec, SiteSpec } from '../spec.ts';
import { hasEndsOf, type Link, linkDefaults, linkName, linkRoutes, linksOf, overlapsOf } from './spec.ts';

/** Undefined for a file without `sites`. */
export function checkSites(
  file: ParsedFile,
  peers: readonly PeerSpec[],
  trial: Trial,
  refuse: Refuse,
): readonly SiteSpec[] | undefined {
  const { sites, branches_reach, direct_paths } = file;
  for (const [key, stated] of Object.entries({ branches_reach, direct_paths }))
    if (stated && !sites?.some(({ hub }) => hub?.value))
      refuse(stated.at, `${key} needs a site with 'hub: true'`);
  if (sites === undefined) return undefined;
  const [hub, ...rivals] = sites.filter((site) => site.hub?.value);
  for (const rival of rivals)
    refuse(
      (rival.hub ?? rival.name).at,
      `site '${hub?.name.value}' is already the hub; a cluster has only one`,
    );
  const listed = new Map(file.peers.map((peer) => [peer.name.value, peer]));
  const layout = {
    hub_id: idAt(sites.indexOf(hub as ParsedSite)),
    branches_reach: branches_reach?.value ?? 'all',
  };
  if (hub) atOnce(trial.add([{ type: 'site.layout_set', entity: 'sites', data: layout }]));
  const checked = sites.map((parsed, at): SiteSpec => {
    const { name, standby_hub, links, covers } = parsed;
    // The hubs are where a cluster begins. Any other site can wait for its host.
    const isOpen = parsed.gateways
      ? parsed.gateways.value.length === 0
      : !(listed.has(name.value) || parsed.hub?.value || standby_hub?.value);
    const gateways = isOpen ? [] : checkGateways(parsed, listed, refuse);
    return {
      hub: parsed === hub,
      branches_reach: parsed === hub ? layout.branches_reach : null,
      ...(parsed === hub && direct_paths && { direct_paths: direct_paths.value }),
      gateways,
      shared_address: null,
      networks: [],
      ...(standby_hub && { standby_hub: standby_hub.value }),
      ...(links && { links: links.value }),
      ...(covers && { covers: covers.value }),
      ...decideSite(parsed, idAt(at), gateways, trial, refuse),
      name: name.value,
      ...(isOpen && { keepsGateways: true }),
    };
  });
  checkSecondPaths(sites, trial, refuse);
  refuseMisspelled(sites, checked, peers, refuse);
  checkOverlaps(sites, checked, peers, refuse);
  checkReferences(file, refuse);
  return checked;
}

const idAt = (index: number): string => `site_${index}`;

/** A slip in a name would leave a site waiting for the peer that stands beside it in the file. */
function refuseMisspelled(
  parsed: readonly ParsedSite[],
  sites: readonly SiteSpec[],
  peers: readonly PeerSpec[],
  refuse: Refuse,
): void {
  const gateways = new Set(sites.flatMap((site) => site.gateways));
  const idle = peers.flatMap(({ name, address }) => (address && !gateways.has(name) ? name : []));
  for (const [at, { name, gateways: stated }] of parsed.entries()) {
    const hint = sites[at]?.keepsGateways && !stated && name.value ? didYouMean(name.value, idle) : '';
    if (hint !== '')
      refuse(
        name.at,
        `site '${name.value}' needs 'gateways', because no peer has its name.${hint} If it has no host yet, write 'gateways: []'`,
      );
  }
}

/** Adds the site to the trial one setting at a time, so that each fault has its place. Returns the values in canonical form. */
function decideSite(
  parsed: ParsedSite,
  id: string,
  gateway_ids: readonly string[],
  trial: Trial,
  refuse: Refuse,
): Partial<SiteSpec> {
  const update = (at: Range, settings: SiteChange) =>
    attempt(at, refuse, () => atOnce(updateSite(trial, id, settings, trial.context)));
  atOnce(trial.add([{ type: 'site.created', entity: id, data: { name: '' } }]));
  const values = SITE_SETTINGS.flatMap(({ field }) => {
    if (field === 'gateways' && gateway_ids.length > 0)
      update((parsed.gateways ?? parsed.name).at, { gateway_ids });
    const placed = field === 'gateways' ? undefined : parsed[field];
    // A hub needs no network, also while it has no gateway.
    if (field === 'networks' && parsed.hub?.value && parsed.networks?.value.length === 0) return [];
    if (placed === undefined || !update(placed.at, { [field]: placed.value })) return [];
    // The view omits a default.
    return [[field, trial.views.sites().get(id)?.[field] ?? placed.value]];
  });
  const { mapped_networks } = trial.views.sites().get(id) ?? {};
  return { ...Object.fromEntries(values), ...(mapped_networks && { mapped_networks }) };
}

/** Returns those that are peers of the file. */
function checkGateways(
  { name, gateways }: ParsedSite,
  peers: ReadonlyMap<string, ParsedPeer>,
  refuse: Refuse,
): readonly string[] {
  const { value, at } = gateways ?? { value: name.value === '' ? [] : [name.value], at: name.at };
  for (const gateway of value) {
    const peer = peers.get(gateway);
    if (peer === undefined && !peers.has(''))
      refuse(at, () =>
        gateways
          ? `gateways names '${gateway}', which is not one of the peers.${didYouMean(gateway, [...peers.keys()])}`
          : `site '${gateway}' needs 'gateways', because no peer has its name.${didYouMean(gateway, [...peers.keys()])}`,
      );
    if (peer?.client_networks)
      refuse(
        peer.client_networks.at,
        `'${gateway}' is a gateway, and has the networks of site '${name.value}'; remove its client_networks`,
      );
  }
  return [...new Set(value)].filter((one) => peers.has(one));
}

function checkSecondPaths(sites: readonly ParsedSite[], trial: Trial, refuse: Refuse): void {
  const standbys = new Map<string, string>();
  const names = new Set(sites.map(({ name }) => name.value));
  for (const [at, { name, standby_hub, links }] of sites.entries()) {
    const stated = standby_hub?.value ? standby_hub : links?.value.length ? links : undefined;
    if (stated === undefined || names.has('')) continue;
    if (trial.views.sites().layout === undefined) {
      refuse(stated.at, `${stated === links ? 'links' : 'standby_hub'} needs a site with 'hub: true'`);
      continue;
    }
    if (standby_hub?.value) {
      const twice = (first: string) => `site '${first}' is already the standby hub; a cluster has only one`;
      refuseTwice(standbys, 'standby', name.value, standby_hub.at, twice, refuse);
      attempt(standby_hub.at, refuse, () => atOnce(setStandbyHub(trial, idAt(at))));
    }
    if (links === undefined) continue;
    for (const other of links.value)
      if (names.has(other))
        attempt(links.at, refuse, () => atOnce(setLink(trial, [idAt(at), other], false, trial.context)));
      else
        refuse(
          links.at,
          () => `links names '${other}', which is not one of the sites.${didYouMean(other, names)}`,
        );
  }
  const through = sites.find(
    ({ hub, standby_hub, internet_through }) =>
      internet_through?.value === 'hub' && (hub?.value || standby_hub?.value),
  );
  if (through?.internet_through)
    attempt(through.internet_through.at, refuse, () => internetEvents(trial.base, trial.views));
}

function checkOverlaps(
  parsed: readonly ParsedSite[],
  sites: readonly SiteSpec[],
  peers: readonly PeerSpec[],
  refuse: Refuse,
): void {
  const byName = new Map(parsed.map((site) => [site.name.value, site]));
  const confirms = (site: string, other: string) => byName.get(site)?.covers?.value.includes(other);
  for (const { own, other } of overlapsOf(sites, peers)) {
    const { name, isSite } = other.owner;
    const at = byName.get(own.owner.name)?.networks?.at;
    if (at === undefined || confirms(own.owner.name, name) || confirms(name, own.owner.name)) continue;
    const owner = `${isSite ? 'site' : 'peer'} '${name}'`;
    refuse(
      at,
      own.cidr === other.cidr
        ? `${own.cidr} also belongs to ${owner}, and a network can have only one site. If the sites have the same subnet, map it to an unused prefix, as in 192.168.1.0/24=10.201.2.0/24. If two hosts serve one LAN, make them the gateways of one site`
        : `${own.cidr} overlaps ${other.cidr} of ${owner}. If the overlap is intended, add 'covers: [${name}]' to site '${own.owner.name}'`,
    );
  }
}

function checkReferences({ sites = [], peers, services }: ParsedFile, refuse: Refuse): void {
  const names = sites.map(({ name }) => name.value);
  const owners = [...names, ...peers.map(({ name }) => name.value)];
  // A name that could not be read may be the one that is meant.
  if (owners.includes('')) return;
  for (const { value, at } of sites.flatMap(({ covers }) => covers ?? []))
    for (const name of value.filter((one) => !owners.includes(one)))
      refuse(
        at,
        () => `covers names '${name}', which is no site or peer of this file.${didYouMean(name, owners)}`,
      );
  for (const route of services.flatMap(({ routes }) => routes))
    for (const side of ['source_site', 'dest_site'] as const) {
      const site = route[side];
      if (site && site.value !== ALL_SITES && !names.includes(site.value))
        refuse(
          site.at,
          () =>
            `${side} names '${site.value}', which is not one of the sites.${didYouMean(site.value, names)}`,
        );
    }
}

const hasLinkRoute = ({ routes, narrowed }: ParsedService, link: Link): boolean =>
  (narrowed && !isToInternet(link)) ||
  routes.some(
    (route) =>
      (isToInternet(link)
        ? route.dest_cidr?.value?.endsWith('/0') && route.priority?.value === 0
        : route.dest_site?.value === link.dest_site_id) &&
      !(route.source_cidr ?? route.source_site ?? route.protocol ?? route.ports),
  );

/** A file that only sets a link's bandwidth must not turn off its `reject`, or take its route away. */
function asLink(service: ParsedService, link: Link): ParsedService {
  const { at } = service;
  const omitted = Object.entries(linkDefaults(link, service.target_peer.value)).filter(
    ([field]) => service[field as keyof ReturnType<typeof linkDefaults>].at === at,
  );
  const own = linkRoutes(link).map(({ priority, dest_cidr, dest_site }) => ({
    at,
    complete: true,
    priority: { value: priority, at },
    ...(dest_cidr && { dest_cidr: { value: dest_cidr, at } }),
    ...(dest_site && { dest_site: { value: dest_site, at } }),
  }));
  const hasOwn = hasLinkRoute(service, link);
  // An edited copy of the exported route would otherwise stand beside the whole route, and restrict nothing.
  const isEdited =
    !hasOwn && service.routes.some((one) => one.dest_site && one.priority?.value === own[0]?.priority.value);
  return {
    ...service,
    ...(isEdited && { narrowed: true }),
    ...Object.fromEntries(omitted.map(([field, value]) => [field, { value, at }])),
    routes: hasOwn || isEdited ? service.routes : [...service.routes, ...own],
  };
}

/** A service between the right gateways is a link if it has the link's route, or else its usual name. */
export function withLinkDefaults(
  services: readonly ParsedService[],
  sites: readonly SiteSpec[] = [],
): readonly ParsedService[] {
  const links = new Map<ParsedService, ParsedService>();
  const byEntry = Map.groupBy(services, ({ source_peer }) => source_peer.value);
  for (const link of linksOf(sites)) {
    const between = (byEntry.get(link.entry) ?? []).filter((one) =>
      hasEndsOf(link, { source_peer: one.source_peer.value, target_peer: one.target_peer.value }),
    );
    const routed = between.filter((one) => hasLinkRoute(one, link));
    const named = between.filter(({ name }) => name.value === linkName(link));
    for (const service of routed.length > 0 ? routed : named) links.set(service, asLink(service, link));
  }
  return services.map((service) => links.get(service) ?? service);
}
