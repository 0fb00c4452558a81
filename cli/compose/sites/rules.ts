/** Checks the sites of a file with the agent's decisions, and recognizes the listed services that connect them. */

import { isToInternet } from '../../../projections/sites/table.ts';
import type { SiteView, Views } from '../../../projections/views.ts';
import { gatewayEvents } from '../../../src/commands/sites/gateways.ts';
import { hubRefusal } from '../../../src/commands/sites/internet.ts';
import { setLinks, setStandbyHub } from '../../../src/commands/sites/second-paths.ts';
import { valuesAfter } from '../../../src/commands/sites/settings.ts';
import { transactionOn } from '../../../src/commands/staged-views.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { ArcticError } from '../../../src/vocabulary/errors.ts';
import { SITE_SETTINGS } from '../../../src/vocabulary/site-settings.ts';
import { ALL_SITES } from '../../../src/vocabulary/sites.ts';
import { didYouMean } from '../../../src/vocabulary/text/suggest.ts';
import { type Refuse, refuseTwice } from '../checks.ts';
import type { Range } from '../diagnostic.ts';
import type { ParsedFile, ParsedPeer, ParsedService, ParsedSite } from '../document.ts';
import type { PeerSpec, SiteSpec } from '../spec.ts';
import { hasEndsOf, type Link, linkDefaults, linkName, linkRoutes, linksOf, overlapsOf } from './spec.ts';
import { withSites } from './staged.ts';

/** Gives the agent's refusal a place in the file. A remedy with flags does not apply there. */
function attempt<Result>(at: Range, refuse: Refuse, decide: () => Result): Result | undefined {
  try {
    return decide();
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    const sentences = error.message.split(/(?<=\.) (?=[A-Z])/);
    return refuse(at, sentences.filter((one, index) => index === 0 || !/ --|arctic /.test(one)).join(' '));
  }
}

/** Undefined for a file without `sites`. */
export function checkSites(
  file: ParsedFile,
  peers: readonly PeerSpec[],
  refuse: Refuse,
): readonly SiteSpec[] | undefined {
  const { sites, branches_reach } = file;
  if (branches_reach && !sites?.some(({ hub }) => hub?.value))
    refuse(branches_reach.at, "branches_reach needs a site with 'hub: true'");
  if (sites === undefined) return undefined;
  const hubs = new Map<string, string>();
  const checked: SiteSpec[] = [];
  const byName = new Map(peers.map((peer) => [peer.name, peer]));
  const listed = new Map(file.peers.map((peer) => [peer.name.value, peer]));
  const earlier = createRivals();
  for (const parsed of sites) {
    const { name, hub, standby_hub, links, covers } = parsed;
    if (hub?.value)
      refuseTwice(
        hubs,
        'hub',
        name.value,
        hub.at,
        (first) => `site '${first}' is already the hub; a cluster has only one`,
        refuse,
      );
    if (parsed.internet_through?.value === 'hub' && (hub?.value || standby_hub?.value))
      attempt(parsed.internet_through.at, refuse, () => {
        throw hubRefusal(name.value, !hub?.value);
      });
    const empty: SiteSpec = {
      name: '',
      hub: hubs.get('hub') === name.value,
      branches_reach: hub?.value ? (branches_reach?.value ?? 'all') : null,
      gateways: [],
      shared_address: null,
      networks: [],
      ...(standby_hub && { standby_hub: standby_hub.value }),
      ...(links && { links: links.value }),
      ...(covers && { covers: covers.value }),
    };
    const gateways = parsed.gateways?.value ?? [name.value];
    const words = [
      name.value,
      ...gateways,
      ...(parsed.groups?.value ?? []).map((one) => one.replace(/\s*=.*/s, '')),
    ];
    const rivals = earlier.of(words);
    const named = gateways.flatMap((one) => byName.get(one) ?? []);
    const viewsWith = (site: SiteSpec) => withSites(named, [...rivals, site]);
    const site = { ...checkValues(parsed, empty, viewsWith(empty), refuse), name: name.value };
    // The hubs are where a cluster begins. Any other site can wait for its host.
    const isOpen = parsed.gateways
      ? gateways.length === 0
      : !(listed.has(name.value) || hub?.value || standby_hub?.value);
    const whole: SiteSpec = isOpen
      ? { ...site, keepsGateways: true }
      : { ...site, gateways: checkGateways(parsed, listed, viewsWith(site), refuse) };
    checked.push(whole);
    earlier.add(words, whole);
  }
  const views = withSites(
    peers,
    checked.map((site) => ({ ...site, standby_hub: false, links: [] })),
  );
  checkSecondPaths(sites, views, refuse);
  refuseMisspelled(sites, checked, peers, refuse);
  checkOverlaps(sites, checked, peers, refuse);
  checkReferences(file, refuse);
  return checked;
}

/** A site is checked beside the hub and the earlier sites that use one of its names, because all pairs would take squared time. */
function createRivals() {
  const byWord = new Map<string, readonly SiteSpec[]>();
  const HUB = '';
  return {
    of: (words: readonly string[]) => [
      ...new Set([HUB, ...words].flatMap((word) => byWord.get(word.normalize()) ?? [])),
    ],
    add(words: readonly string[], site: SiteSpec): void {
      for (const word of new Set([...words, ...(site.hub ? [HUB] : [])].map((one) => one.normalize())))
        byWord.set(word, [...(byWord.get(word) ?? []), site].slice(0, 2));
    },
  };
}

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

/** One setting at a time, so that each fault has its place. */
function checkValues(parsed: ParsedSite, empty: SiteSpec, views: Views, refuse: Refuse): SiteSpec {
  let site = empty;
  for (const { field } of SITE_SETTINGS) {
    const placed = field === 'gateways' ? undefined : parsed[field];
    const values =
      placed &&
      attempt(placed.at, refuse, () => valuesAfter(views, site, { [field]: placed.value }, site.hub));
    if (values && field !== 'gateways') site = { ...site, [field]: values[field] };
    if (values?.mapped_networks?.length) site = { ...site, mapped_networks: values.mapped_networks };
  }
  return site;
}

function checkGateways(
  { name, gateways }: ParsedSite,
  peers: ReadonlyMap<string, ParsedPeer>,
  views: Views,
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
  const distinct = [...new Set(value)] as PeerId[];
  const site = views.sites().get(name.value) as SiteView;
  if (value.length > 0 && value.every((one) => peers.has(one)))
    attempt(at, refuse, () => gatewayEvents(views, site, distinct, site.networks));
  return distinct;
}

function checkSecondPaths(sites: readonly ParsedSite[], views: Views, refuse: Refuse): void {
  const standbys = new Map<string, string>();
  const names = sites.map(({ name }) => name.value);
  for (const { name, standby_hub, links } of sites) {
    const stated = standby_hub?.value ? standby_hub : links?.value.length ? links : undefined;
    if (stated === undefined || names.includes('')) continue;
    if (views.sites().layout === undefined) {
      refuse(stated.at, `${stated === links ? 'links' : 'standby_hub'} needs a site with 'hub: true'`);
      continue;
    }
    if (standby_hub?.value) {
      const twice = (first: string) => `site '${first}' is already the standby hub; a cluster has only one`;
      refuseTwice(standbys, 'standby', name.value, standby_hub.at, twice, refuse);
      attempt(standby_hub.at, refuse, () => atOnce(setStandbyHub(transactionOn(views), name.value)));
    }
    if (links === undefined) continue;
    for (const other of links.value)
      if (names.includes(other))
        attempt(links.at, refuse, () => atOnce(setLinks(transactionOn(views), [[name.value, other]])));
      else
        refuse(
          links.at,
          () => `links names '${other}', which is not one of the sites.${didYouMean(other, names)}`,
        );
  }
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
        ? `${own.cidr} also belongs to ${owner}, and a network can have only one site. If both hosts serve it, make them the gateways of one site`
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
