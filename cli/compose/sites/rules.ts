/** Checks the sites of a file, and recognizes the listed services that connect them. */
import { canonicalIp } from '../../../events/net/uplinks.ts';
import { ALL_SITES, MAX_GATEWAYS } from '../../../events/sites.ts';
import { isId } from '../../../events/text/describe.ts';
import { didYouMean } from '../../../events/text/suggest.ts';
import { linkName } from '../../../projections/sites/links.ts';
import { isReserved } from '../../../projections/sites/ownership.ts';
import { checkNetworks, type Refuse, refuseTwice } from '../checks.ts';
import type { ParsedFile, ParsedService, ParsedSite } from '../document.ts';
import type { PeerSpec, SiteSpec } from '../spec.ts';
import { hasEndsOf, type Link, linkDefaults, linkRoute, linksOf, overlapsOf } from './spec.ts';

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
  const seen = new Map<string, string>();
  const checked = sites.map((site, index): SiteSpec => {
    const { name, hub, shared_address } = site;
    refuseTwice(
      seen,
      name.value && `name ${name.value}`,
      `sites[${index}]`,
      name.at,
      (first) => `the name '${name.value}' is already used by ${first}; names must be unique`,
      refuse,
    );
    if (name.value === ALL_SITES || isId(name.value))
      refuse(name.at, `a site cannot be named '${name.value}', because routes would misread that name`);
    if (hub?.value)
      refuseTwice(
        seen,
        'hub',
        name.value,
        hub.at,
        (first) => `site '${first}' is already the hub; a cluster has only one`,
        refuse,
      );
    const address =
      shared_address &&
      (canonicalIp(shared_address.value) ??
        refuse(
          shared_address.at,
          'shared_address must be an IP address without a prefix length, such as 10.1.0.1',
        ));
    return {
      name: name.value,
      hub: hub?.value ?? false,
      branches_reach: hub?.value ? (branches_reach?.value ?? 'all') : null,
      gateways: checkGateways(site, file, seen, refuse),
      shared_address: address ?? null,
      networks: checkSiteNetworks(site, refuse),
      ...(site.covers && { covers: site.covers.value }),
    };
  });
  checkOverlaps(sites, checked, peers, refuse);
  checkReferences(file, refuse);
  return checked;
}

function checkGateways(
  { name, hub, gateways }: ParsedSite,
  { peers }: ParsedFile,
  seen: Map<string, string>,
  refuse: Refuse,
): readonly string[] {
  const { value, at } = gateways ?? { value: name.value === '' ? [] : [name.value], at: name.at };
  if (value.length > MAX_GATEWAYS) refuse(at, `a site has at most ${MAX_GATEWAYS} gateways`);
  const names = peers.map((peer) => peer.name.value);
  for (const gateway of value) {
    const peer = peers[names.indexOf(gateway)];
    refuseTwice(
      seen,
      `gateway ${gateway}`,
      name.value,
      at,
      (first) => `'${gateway}' is already a gateway of site '${first}'`,
      refuse,
    );
    if (peer === undefined && !names.includes(''))
      refuse(at, () =>
        gateways
          ? `gateways names '${gateway}', which is not one of the peers.${didYouMean(gateway, names)}`
          : `site '${gateway}' needs 'gateways', because no peer has its name.${didYouMean(gateway, names)}`,
      );
    if (peer?.client_networks)
      refuse(
        peer.client_networks.at,
        `'${gateway}' is a gateway, and has the networks of site '${name.value}'; remove its client_networks`,
      );
    if (hub?.value && peer?.role?.value === 'limited')
      refuse(
        peer.role.at,
        `'${gateway}' is a gateway of the hub, which passes on the addresses of all sites; write 'role: full'`,
      );
  }
  return value;
}

function checkSiteNetworks({ networks }: ParsedSite, refuse: Refuse): readonly string[] {
  if (networks === undefined) return [];
  if (networks.value.length === 0) refuse(networks.at, 'a site needs at least one network');
  const checked = checkNetworks(networks, 'a site', refuse);
  for (const cidr of checked.filter(isReserved))
    refuse(
      networks.at,
      `${cidr} has loopback, link-local, multicast or reserved addresses; give the site's LANs`,
    );
  return checked.filter((cidr) => !isReserved(cidr));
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
  narrowed ||
  routes.some(
    (route) =>
      route.dest_site?.value === link.dest_site_id &&
      !(route.source_cidr ?? route.source_site ?? route.protocol ?? route.ports),
  );

/** A file that only sets a link's bandwidth must not turn off its `reject`, or take its route away. */
function asLink(service: ParsedService, link: Link): ParsedService {
  const { at } = service;
  const omitted = Object.entries(linkDefaults(link, service.target_peer.value)).filter(
    ([field]) => service[field as keyof ReturnType<typeof linkDefaults>].at === at,
  );
  const route = {
    at,
    complete: true,
    priority: { value: linkRoute(link).priority, at },
    dest_site: { value: link.dest_site_id, at },
  };
  return {
    ...service,
    ...Object.fromEntries(omitted.map(([field, value]) => [field, { value, at }])),
    routes: hasLinkRoute(service, link) ? service.routes : [...service.routes, route],
  };
}

/** A service between the right gateways is a link if it has the link's route, or else its usual name. */
export function withLinkDefaults(
  services: readonly ParsedService[],
  sites: readonly SiteSpec[] = [],
): readonly ParsedService[] {
  const links = new Map<ParsedService, ParsedService>();
  for (const link of linksOf(sites)) {
    const between = services.filter((one) =>
      hasEndsOf(link, { source_peer: one.source_peer.value, target_peer: one.target_peer.value }),
    );
    const routed = between.filter((one) => hasLinkRoute(one, link));
    const named = between.filter(({ name }) => name.value === linkName(link.entry, link.to));
    for (const service of routed.length > 0 ? routed : named) links.set(service, asLink(service, link));
  }
  return services.map((service) => links.get(service) ?? service);
}
