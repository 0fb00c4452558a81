import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { Document, isCollection, isMap, isScalar } from 'yaml';
import { spelledNetworks } from '../../projections/sites/mappings.ts';
import { type AccessTerms, termsKey } from '../../src/vocabulary/access.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { splitAddress } from '../../src/vocabulary/net/address.ts';
import { portRanges } from '../../src/vocabulary/net/route-choice.ts';
import { PEER_SETTINGS } from '../../src/vocabulary/peer-settings.ts';
import { ROUTE_SETTINGS } from '../../src/vocabulary/route-settings.ts';
import { mapPeers } from '../../src/vocabulary/service-settings.ts';
import { changedIn, isDefault, settingsIn } from '../../src/vocabulary/setting.ts';
import { ADDED_SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import { Failure } from '../failure.ts';
import { PORTABLE } from '../output/yaml-writer.ts';
import { ruleData, ruleSpecOf, sitesFor } from './access/spec.ts';
import { type ClusterState, currentMembers, membersByAddress } from './cluster-state.ts';
import { literal } from './interpolation.ts';
import {
  type Link,
  linkDefaults,
  linkService,
  linksOf,
  overlapsOf,
  servesLink,
  sitesNamedBy,
} from './sites/spec.ts';
import type { ClusterSpec, PeerSpec, RouteSpec, ServiceSpec, SiteSpec } from './spec.ts';
import { nestFields, SERVICE_FIELDS } from './spec.ts';
import { parseYaml } from './yaml.ts';

/** What a file can say of a cluster, and what it cannot. */
export interface Exported {
  readonly spec: ClusterSpec;
  /** Peers and services left out, with the reason. */
  readonly left: readonly string[];
}

/**
 * The cluster as a compose file would have it. A service that carries nothing, or whose peer is gone, has no place in a file.
 * @throws Failure when names do not tell things apart
 */
export function specOf(state: ClusterState): Exported {
  const current = membersByAddress(state.members);
  const members = currentMembers(state.members);
  requireUnique('peer', members);
  requireUnique('service', state.services);
  const ids = new Set(members.map(({ id }) => id));
  const left = state.members
    .filter(({ id }) => !ids.has(id))
    .map(({ id, name, address }) => {
      const successor = [...current.values()].find(
        (one) => one.address.toLowerCase() === address.toLowerCase(),
      )?.name;
      return `peer '${name}' (${id}) is left out: ${address} is the address of peer '${successor}' now`;
    });
  const services = state.services.flatMap(({ id: _, source_peer_id, target_peer_id, ...whole }) => {
    const routes = whole.routes.filter((route) => {
      const deleted = sitesNamedBy(route).find((name) => !state.sites?.some((site) => site.name === name));
      if (deleted !== undefined)
        left.push(
          `route ${route.id} of service '${whole.name}' is left out: its site '${deleted}' was deleted`,
        );
      return deleted === undefined;
    });
    const service = { ...whole, routes };
    const gone = !ids.has(source_peer_id)
      ? service.source_peer
      : ids.has(target_peer_id)
        ? undefined
        : service.target_peer;
    if (gone !== undefined)
      left.push(`service '${service.name}' is left out: its peer ${gone} is not in this file`);
    else if (!service.interface_enabled && service.routes.length === 0)
      left.push(`service '${service.name}' is left out: it has neither an interface nor a route`);
    else {
      const fallbacks = service.fallback_peers ?? [];
      const fallback_peers = fallbacks.filter((peer) => members.some(({ name }) => name === peer));
      for (const peer of fallbacks.filter((one) => !fallback_peers.includes(one)))
        left.push(`fallback exit ${peer} of service '${service.name}' is left out: it is not in this file`);
      return [
        { ...service, fallback_peers, routes: service.routes.map(({ id: _route, ...route }) => route) },
      ];
    }
    return [];
  });
  const gateways = new Set(state.sites?.flatMap((site) => site.gateways));
  const peers = members.map((member) => ({
    ...(settingsIn(PEER_SETTINGS, member) as PeerSpec),
    // A branch's provider chooses its address, and the branch tells the cluster.
    ...(member.role === 'limited' &&
      gateways.has(member.name) &&
      isIP(splitAddress(member.address).host) && { address: '' }),
  }));
  const access = state.access && exportedRules(state, left);
  const exported = { spec: { license: undefined, peers, ...(access && { access }), services }, left };
  return state.sites ? withSites(exported, state.sites) : exported;
}

/** A file has each rule once. */
function exportedRules({ access = [], sites = [] }: ClusterState, left: string[]) {
  const view = sitesFor(sites);
  const rules = access.flatMap((rule) => {
    const spec = ruleSpecOf(view, rule);
    if (spec === undefined) left.push(`access rule ${rule.id} is left out: its site was deleted`);
    return spec ?? [];
  });
  return [...Map.groupBy(rules, (rule) => termsKey(rule as AccessTerms) + rule.expires).values()].flatMap(
    (same) => same.slice(0, 1),
  );
}

/** Adds the sites, and takes out the services that follow from them. */
export function withSites({ spec, left }: Exported, present: readonly SiteSpec[]): Exported {
  const overlaps = overlapsOf(present, spec.peers);
  const sites = present.map((site) => ({
    ...site,
    gateways: site.gateways.filter((one) => spec.peers.some(({ name }) => name === one)),
    covers: [
      ...new Set(
        overlaps.flatMap(({ own, other }) => (own.owner.name === site.name ? other.owner.name : [])),
      ),
    ],
  }));
  const implied = new Set<ServiceSpec>();
  for (const link of linksOf(sites).filter(({ exits }) => exits.length > 0)) {
    const [service, second] = spec.services.filter((one) => servesLink(link, one));
    if (service && !second && isDeepStrictEqual(serviceData(service), serviceData(linkService(link))))
      implied.add(service);
  }
  return {
    spec: { ...spec, sites, services: spec.services.filter((one) => !implied.has(one)) },
    left,
  };
}

function requireUnique(
  kind: string,
  things: readonly { readonly id: string; readonly name: string }[],
): void {
  const seen = new Map<string, string>();
  for (const { id, name } of things) {
    const other = seen.get(name);
    if (other !== undefined)
      throw new Failure(
        EXIT.general,
        `the ${kind}s ${other} and ${id} both have the name '${name}', and names in a compose file must be unique; ` +
          `rename one with: arctic ${kind}s update ${id} --name NAME`,
      );
    seen.set(name, id);
  }
}

/** The data of a file: as it is written, without what is the default anyway. */
export const fileData = (spec: ClusterSpec) => ({
  version: 'v1',
  ...(spec.license === undefined ? {} : { license: literal(spec.license) }),
  peers: spec.peers.map(peerData),
  ...(spec.sites && { sites: spec.sites.map(siteData) }),
  ...(spec.sites?.some(({ branches_reach }) => branches_reach === 'hub') && { branches_reach: 'hub' }),
  ...spec.sites?.flatMap(({ direct_paths }) => (direct_paths ? { direct_paths } : []))[0],
  ...(spec.access && { access: spec.access.map(ruleData) }),
  services: servicesData(spec),
});

/** A link stands at the end whose name comes first. */
const siteData = ({
  name,
  hub,
  standby_hub,
  links = [],
  gateways,
  shared_address,
  networks,
  mapped_networks,
  covers = [],
  ...added
}: SiteSpec) => ({
  name: literal(name),
  ...(hub && { hub }),
  ...(standby_hub && { standby_hub }),
  ...(!isDeepStrictEqual(gateways, [name]) && { gateways: gateways.map(literal) }),
  ...(shared_address !== null && { shared_address }),
  networks: spelledNetworks({ networks, mapped_networks }),
  ...changedIn(ADDED_SITE_SETTINGS, added),
  ...(links.some((other) => other > name) && { links: links.filter((other) => other > name).map(literal) }),
  ...(covers.length > 0 && { covers: covers.map(literal) }),
});

function servicesData({ services, sites = [] }: ClusterSpec) {
  const links = linksOf(sites);
  return services.map((service) =>
    serviceData(
      service,
      links.find((link) => servesLink(link, service)),
    ),
  );
}

/** The file states these settings even at their defaults: a link has defaults of its own, and an omitted `on_failure` stays as it is. */
const isStated = (field: string, link: Link | undefined): boolean =>
  field === 'transport_type' ||
  field === 'on_failure' ||
  (link !== undefined &&
    field in linkDefaults(link) &&
    (field !== 'fallback_peers' || link.exits.length + link.relays.length > 1));

const peerData = ({ name, address, api_access, ...peer }: PeerSpec, _: number, all: readonly PeerSpec[]) => ({
  name: literal(name),
  ...(address && { address }),
  ...settingsIn(PEER_SETTINGS, { tproxy_port: peer.tproxy_port, tunnel_port: peer.tunnel_port }),
  ...(peer.shared_address ||
  (address &&
    all.some((other) => other.name !== name && other.address.toLowerCase() === address.toLowerCase()))
    ? { shared_address: true }
    : {}),
  ...(api_access === 'internal' ? { api_access } : {}),
  ...settingsIn(PEER_SETTINGS, peer),
});

const serviceData = (service: ServiceSpec, link?: Link) => ({
  ...nestFields<unknown>(
    SERVICE_FIELDS.filter(
      ({ setting, field }) => isStated(field, link) || !isDefault(setting, service[field]),
    ),
    ({ setting, field }) =>
      field === 'name' ? literal(service.name) : mapPeers(setting, service[field], literal),
    (section) => section,
  ),
  ...(service.narrowed && { narrowed: true }),
  ...(service.routes.length > 0 ? { routes: service.routes.map(routeData) } : {}),
});

const routeData = (route: RouteSpec) => ({
  ...changedIn(ROUTE_SETTINGS, route),
  ...(route.source_site && { source_site: literal(route.source_site) }),
  ...(route.dest_site && { dest_site: literal(route.dest_site) }),
  ...(route.ports == null
    ? {}
    : {
        ports: portRanges(route.ports).map(([first, last]) => (first === last ? first : `${first}-${last}`)),
      }),
});

/** How every compose file is laid out. */
const LAYOUT = {
  indent: 2,
  lineWidth: 0,
  flowCollectionPadding: true,
  aliasDuplicateObjects: false,
} as const;

/** The text of a compose file, with a blank line before each section and service. */
export function renderFile(spec: ClusterSpec, comments: readonly string[] = []): string {
  const document = new Document(fileData(spec), { ...PORTABLE, aliasDuplicateObjects: false });
  const { contents } = document;
  if (isMap(contents))
    for (const { key, value } of contents.items) {
      const name = isScalar(key) ? key.value : undefined;
      if (isScalar(key) && name !== 'version') key.spaceBefore = true;
      if (!isCollection(value)) continue;
      if (value.items.length === 0) value.flow = true;
      if (name !== 'services') continue;
      for (const item of value.items.slice(1)) if (isMap(item)) item.spaceBefore = true;
    }
  if (comments.length > 0) document.commentBefore = comments.map((line) => ` ${line}`).join('\n');
  return document.toString(LAYOUT);
}

/**
 * The text in the common layout: two spaces, no folding, blank lines and comments where they were. Never changes what the
 * file says: the result is read again and compared. Undefined for a text that is not YAML, whose faults others report.
 */
export function formatText(text: string, onOffset?: (offset: number) => void): string | undefined {
  const before = parseYaml(text, onOffset);
  if ('faults' in before) return undefined;
  try {
    const formatted = before.document.toString(LAYOUT);
    const after = formatted === text ? before : parseYaml(formatted, onOffset);
    // The contents keep their aliases, which a whole document would expand.
    const same =
      'document' in after &&
      JSON.stringify(after.document.contents) === JSON.stringify(before.document.contents);
    return same ? formatted : undefined;
  } catch {
    return undefined;
  }
}
