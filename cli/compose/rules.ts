import type { Cidr } from '../../src/vocabulary/brand.ts';
import { type Checked, checkInterface, checkNetwork, familyOf } from '../../src/vocabulary/net/cidr.ts';
import { checkChoice, destinationOf, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { canonicalUplink, type Declared, faultOfUplinks } from '../../src/vocabulary/net/uplinks.ts';
import { PEER_SETTINGS } from '../../src/vocabulary/peer-settings.ts';
import { addedOfRoute, DEFAULT_PRIORITY } from '../../src/vocabulary/route-settings.ts';
import { peersIn } from '../../src/vocabulary/service-settings.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { didYouMean } from '../../src/vocabulary/text/suggest.ts';
import { hasSite } from '../text/route-sides.ts';
import { checkAccess } from './access/rules.ts';
import { checkNetworks, type Refuse, refuseTwice } from './checks.ts';
import type { Fault } from './diagnostic.ts';
import type { ParsedFile, ParsedPeer, ParsedRoute, ParsedService } from './document.ts';
import { MOST_FAULTS, type Placed } from './reader.ts';
import { checkSites, withLinkDefaults } from './sites/rules.ts';
import type { ClusterSpec, PeerSpec, RouteSpec, ServiceSpec } from './spec.ts';
import { routeKey, SERVICE_FIELDS, settingsFrom } from './spec.ts';

/**
 * Checks the meaning of a file, skipping faults that would only follow from one in its shape: unique names, references that exist, CIDRs in
 * canonical form. The agents hold every change to the same rules; here they are said with their place, before any change.
 */
export function checkRules(
  file: ParsedFile,
): { readonly spec: ClusterSpec } | { readonly faults: readonly Fault[] } {
  const faults: Fault[] = [];
  const refuse: Refuse = (at, message) => {
    if (faults.length < MOST_FAULTS)
      faults.push({ at, message: typeof message === 'string' ? message : message() });
    return undefined;
  };
  const peers = checkPeers(file.peers, refuse);
  const sites = checkSites(file, peers, refuse);
  const services = checkServices(
    withLinkDefaults(file.services, sites),
    new Set(peers.map(({ name }) => name)),
    refuse,
  );
  const access = file.access && checkAccess(file.access, sites, refuse);
  if (faults.length > 0) return { faults };
  return {
    spec: {
      license: file.license?.value,
      peers,
      ...(sites && { sites }),
      ...(access && { access }),
      services,
    },
  };
}

function checkPeers(peers: readonly ParsedPeer[], refuse: Refuse): readonly PeerSpec[] {
  const names = new Map<string, string>();
  const addresses = new Map<string, string>();
  return peers.map((parsed, index) => {
    const { name, address, shared_address } = parsed;
    refuseTwice(
      names,
      name.value,
      `peers[${index}]`,
      name.at,
      (first) => `the name '${name.value}' is already used by ${first}; names must be unique`,
      refuse,
    );
    const stated = PEER_SETTINGS.flatMap(({ field }) =>
      parsed[field] ? [[field, parsed[field].value]] : [],
    );
    const peer: PeerSpec = {
      address: '',
      api_access: 'open',
      ...Object.fromEntries(stated),
      ...checkUplinks(parsed, refuse),
      ...checkReach(parsed, refuse),
      ...(parsed.client_networks && {
        client_networks: checkNetworks(parsed.client_networks, 'client_networks', refuse),
      }),
    };
    if (shared_address) return { ...peer, shared_address };
    refuseTwice(
      addresses,
      address.value.toLowerCase(),
      name.value,
      address.at,
      (first) => `${address.value} is already the address of peer '${first}'`,
      refuse,
    );
    return peer;
  });
}

function checkUplinks(peer: Pick<ParsedPeer, keyof Declared>, refuse: Refuse) {
  const declared: Declared = {
    ...(peer.uplinks && { uplinks: peer.uplinks.value.map(canonicalUplink) }),
    ...(peer.standby_uplinks && { standby_uplinks: peer.standby_uplinks.value.map(canonicalUplink) }),
  };
  // Standbys alone join the active uplinks that the peer has.
  const found = faultOfUplinks(declared.uplinks ? declared : { uplinks: declared.standby_uplinks });
  const place = found && (peer[found.field] ?? peer.standby_uplinks);
  if (place) refuse(place.at, found.fault);
  return declared;
}

function checkReach({ role, reach }: ParsedPeer, refuse: Refuse) {
  if (reach === undefined) return undefined;
  if (role?.value !== 'limited')
    refuse(reach.at, "reach applies only to a limited member; add 'role: limited'");
  return { reach: checkNetworks(reach, 'a reach', refuse) };
}

function checkServices(
  services: readonly ParsedService[],
  peers: ReadonlySet<string>,
  refuse: Refuse,
): readonly ServiceSpec[] {
  const names = new Map<string, string>();
  const addresses = new Map<string, string>();
  return services.map((service, index) => {
    const { name } = service;
    refuseTwice(
      names,
      name.value,
      `services[${index}]`,
      name.at,
      (first) => `the name '${name.value}' is already used by ${first}; names must be unique`,
      refuse,
    );
    checkEnds(service, peers, refuse);
    const checked = checkSettings(service, refuse);
    for (const [cidr, placed] of [
      [checked.interface_ipv4, service.interface_ipv4],
      [checked.interface_ipv6, service.interface_ipv6],
    ] as const) {
      if (cidr === null) continue;
      const address = cidr.slice(0, cidr.indexOf('/'));
      refuseTwice(
        addresses,
        `${service.source_peer.value}\n${address}`,
        name.value,
        placed.at,
        (first) => `${address} is already the address of service '${first}' on the same peer`,
        refuse,
      );
    }
    return checked;
  });
}

function checkEnds(service: ParsedService, peers: ReadonlySet<string>, refuse: Refuse): void {
  // A peer whose name could not be read may be the one that is meant.
  if (peers.size === 0 || peers.has('')) return;
  for (const { setting, field, label } of SERVICE_FIELDS) {
    const { value, at } = service[field];
    if (value === '' && !service.complete) continue;
    for (const name of peersIn(setting, value).filter((one) => !peers.has(one)))
      refuse(at, () => `${label} names '${name}', which is not one of the peers.${didYouMean(name, peers)}`);
  }
  const { source_peer, target_peer, fallback_peers } = service;
  for (const end of ['source_peer', 'target_peer'] as const)
    if (fallback_peers.value.includes(service[end].value))
      refuse(fallback_peers.at, `fallback_peers names the ${end}; a fallback exit must be another peer`);
  if (source_peer.value === target_peer.value && peers.has(source_peer.value))
    refuse(target_peer.at, 'target_peer is the same as source_peer; a service needs two different peers');
}

function checkSettings(service: ParsedService, refuse: Refuse): ServiceSpec {
  const { name, transport_type, fully_transparent, interface_enabled } = service;
  const isUnread = !service.complete && interface_enabled.at === service.at;
  const lacksInterface = !interface_enabled.value && !isUnread;
  const address = ({ value, at }: Placed<string | null>, family: 'ipv4' | 'ipv6'): Cidr | null => {
    if (value === null) return null;
    if (lacksInterface) {
      refuse(at, `interface.${family} sets the interface's address, so it needs 'enabled: true'`);
      return null;
    }
    return canonical({ value, at }, (text) => checkInterface(text, family), refuse);
  };
  const ipv4 = address(service.interface_ipv4, 'ipv4');
  const ipv6 = address(service.interface_ipv6, 'ipv6');
  if (fully_transparent.value && transport_type.value !== 'tcp')
    refuse(fully_transparent.at, 'fully_transparent needs transport_type: tcp');
  if (fully_transparent.value && lacksInterface)
    refuse(fully_transparent.at, 'fully_transparent needs an enabled interface');
  if (service.complete && lacksInterface && service.routes.length === 0)
    refuse(name.at, `service '${name.value}' carries nothing: it needs an enabled interface or a route`);
  const { use_standby, on_failure } = service;
  if (!use_standby.value && on_failure.value === 'direct')
    refuse(
      on_failure.at,
      "on_failure cannot be 'direct' with 'use_standby: false', because bypassed traffic could take a standby uplink unencrypted; write 'reject', or remove one of the two keys",
    );
  const settings = settingsFrom(({ field }) => service[field].value);
  return {
    ...settings,
    ...(on_failure.at === service.at && use_standby.value && { keepsFailureAction: true }),
    ...(!service.locked.value && service.locked.at !== service.at && { unlocks: true }),
    ...(service.narrowed && { narrowed: true }),
    interface_ipv4: ipv4,
    interface_ipv6: ipv6,
    routes: checkRoutes(service.routes, refuse),
  };
}

function checkRoutes(routes: readonly ParsedRoute[], refuse: Refuse): readonly RouteSpec[] {
  const seen = new Map<string, string>();
  return routes.map((route, index) => {
    const network = (placed: Placed<string> | undefined): Cidr | null =>
      placed === undefined ? null : canonical(placed, checkNetwork, refuse);
    const prefixes = { source_cidr: network(route.source_cidr), dest_cidr: network(route.dest_cidr) };
    const rule: RouteSpec = {
      priority: route.priority?.value ?? DEFAULT_PRIORITY,
      ...prefixes,
      ...sitesIn(route, refuse),
      ...choiceIn(route, prefixes, refuse),
      ...addedOfRoute(({ field }) => route[field]?.value),
    };
    if (route.complete && !hasSite(rule) && route.source_cidr === undefined && route.dest_cidr === undefined)
      refuse(route.at, 'a route needs a source_cidr, a dest_cidr or both');
    else if (rule.source_cidr !== null && rule.dest_cidr !== null) {
      if (familyOf(rule.source_cidr) !== familyOf(rule.dest_cidr))
        refuse(
          route.at,
          `a route is IPv4 or IPv6, not both (${rule.source_cidr} and ${rule.dest_cidr}); make one for each`,
        );
    }
    const valid = hasSite(rule) || rule.source_cidr !== null || rule.dest_cidr !== null;
    if (valid && route.complete)
      refuseTwice(
        seen,
        routeKey(rule),
        `routes[${index}]`,
        route.at,
        (first) => `this route duplicates ${first} of the service`,
        refuse,
      );
    return rule;
  });
}

function sitesIn(route: ParsedRoute, refuse: Refuse) {
  const { source_site, dest_site, except_cidrs } = route;
  for (const side of ['source', 'dest'] as const) {
    const site = route[`${side}_site`];
    if (site && route[`${side}_cidr`])
      refuse(site.at, `a route takes a ${side}_site or a ${side}_cidr, but not both`);
  }
  if (source_site?.value === ALL_SITES)
    refuse(source_site.at, 'only the destination can be all sites; to match every source, omit source_site');
  if (dest_site && except_cidrs?.value.length)
    refuse(
      except_cidrs.at,
      'a route to a site has no exceptions; give the excepted network a route of its own',
    );
  return {
    ...(source_site && { source_site: source_site.value }),
    ...(dest_site && { dest_site: dest_site.value }),
  };
}

/** Undefined for a plain route, and after a fault. */
function choiceIn(
  route: ParsedRoute,
  prefixes: Pick<RouteSpec, 'source_cidr' | 'dest_cidr'>,
  refuse: Refuse,
) {
  const given = {
    protocol: route.protocol?.value,
    ports: route.ports?.value.join(),
    except_cidrs: route.except_cidrs?.value,
  };
  // Exceptions cannot be compared with a network that was refused.
  const side = route.dest_cidr === undefined ? 'source_cidr' : 'dest_cidr';
  const isUnread =
    prefixes[side] === null && (route[side] !== undefined || !(route.source_site ?? route.dest_site));
  if (!isNarrowed(given) || isUnread) return undefined;
  const checked = checkChoice(given, destinationOf(prefixes));
  return 'fault' in checked ? refuse(route[checked.field]?.at ?? route.at, checked.fault) : checked;
}

/** The canonical CIDR; null when it was refused. */
function canonical(placed: Placed<string>, check: (text: string) => Checked, refuse: Refuse): Cidr | null {
  const checked = check(placed.value);
  if ('cidr' in checked) return checked.cidr;
  refuse(placed.at, checked.fault);
  return null;
}
