import { requireClientNetworks } from '../../src/commands/client-networks.ts';
import { requireReach } from '../../src/commands/roles.ts';
import { canonicalRule } from '../../src/commands/routes.ts';
import { decideCreateService, requireService } from '../../src/commands/services.ts';
import { atOnce } from '../../src/scheduling/slices.ts';
import { ArcticError } from '../../src/vocabulary/errors.ts';
import { choiceOf } from '../../src/vocabulary/net/route-choice.ts';
import { canonicalUplink, type Declared, faultOfUplinks } from '../../src/vocabulary/net/uplinks.ts';
import { PEER_SETTINGS } from '../../src/vocabulary/peer-settings.ts';
import { addedOfRoute, DEFAULT_PRIORITY } from '../../src/vocabulary/route-settings.ts';
import { peersIn } from '../../src/vocabulary/service-settings.ts';
import { didYouMean } from '../../src/vocabulary/text/suggest.ts';
import { checkAccess } from './access/rules.ts';
import { attempt, type Refuse, refuseTwice, type Trial, trialCluster } from './checks.ts';
import type { Fault } from './diagnostic.ts';
import type { ParsedFile, ParsedPeer, ParsedRoute, ParsedService } from './document.ts';
import { MOST_FAULTS } from './reader.ts';
import { checkSites, withLinkDefaults } from './sites/rules.ts';
import type { ClusterSpec, PeerSpec, RouteSpec, ServiceSpec } from './spec.ts';
import { routeKey, SERVICE_FIELDS, settingsFrom } from './spec.ts';

/**
 * Checks the meaning of a file, skipping faults that would only follow from one in its shape. The agent's decisions check its values on
 * an empty cluster. This file adds the rules of a document: unique names, and references that exist.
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
  const trial = trialCluster(peers);
  const sites = checkSites(file, peers, trial, refuse);
  const services = checkServices(withLinkDefaults(file.services, sites), trial, refuse);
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
    const { name, address, shared_address, role, reach, client_networks: networks } = parsed;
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
      ...(reach &&
        attempt(reach.at, refuse, () => ({
          reach: requireReach({ role: role?.value, reach: reach.value }),
        }))),
      ...(networks && {
        client_networks: attempt(networks.at, refuse, () => requireClientNetworks(networks.value)) ?? [],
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

function checkServices(
  services: readonly ParsedService[],
  trial: Trial,
  refuse: Refuse,
): readonly ServiceSpec[] {
  const names = new Map<string, string>();
  const peers = new Set(trial.views.peers.list().map(({ name }) => name));
  return services.map((service, index) => {
    const { name, at, complete, interface_enabled, on_failure, use_standby, locked } = service;
    const isFirst = !names.has(name.value);
    refuseTwice(
      names,
      name.value,
      `services[${index}]`,
      name.at,
      (first) => `the name '${name.value}' is already used by ${first}; names must be unique`,
      refuse,
    );
    const isDecidable = checkEnds(service, peers, refuse) && complete && isFirst;
    if (complete && !interface_enabled.value && service.routes.length === 0)
      refuse(name.at, `service '${name.value}' carries nothing: it needs an enabled interface or a route`);
    return {
      ...settingsFrom(({ field }) => service[field].value),
      ...(isDecidable && decideService(service, trial, refuse)),
      ...(on_failure.at === at && use_standby.value && { keepsFailureAction: true }),
      ...(!locked.value && locked.at !== at && { unlocks: true }),
      ...(service.narrowed && { narrowed: true }),
      routes: checkRoutes(service.routes, refuse),
    };
  });
}

/** Whether the file has all peers of the service. */
function checkEnds(service: ParsedService, peers: ReadonlySet<string>, refuse: Refuse): boolean {
  // A peer whose name could not be read may be the one that is meant.
  if (peers.size === 0 || peers.has('')) return false;
  const unknown = SERVICE_FIELDS.flatMap(({ setting, field, label }) => {
    const { value, at } = service[field];
    return peersIn(setting, value).flatMap((name) => (peers.has(name) ? [] : { name, label, at }));
  });
  for (const { name, label, at } of unknown.filter(({ name }) => name !== '' || service.complete))
    refuse(at, () => `${label} names '${name}', which is not one of the peers.${didYouMean(name, peers)}`);
  return unknown.length === 0;
}

const fileField = (name: string) => SERVICE_FIELDS.find(({ setting }) => setting.field === name);

/** Returns the addresses of its interface in canonical form. */
function decideService(service: ParsedService, { views, add, context }: Trial, refuse: Refuse) {
  const settings = Object.fromEntries(
    SERVICE_FIELDS.map(({ field, setting }) => [setting.field, service[field].value]),
  );
  // The client networks that `keep_source` needs may be in the cluster alone.
  const command = { ...settings, target_peer_id: service.target_peer.value, keep_source: false };
  try {
    const { events, result } = decideCreateService(views, command, {
      ...context,
      now: views.services.size + 1,
    });
    atOnce(add(events));
    const { desired_ipv4_cidr, desired_ipv6_cidr } = requireService(views, result);
    return { interface_ipv4: desired_ipv4_cidr, interface_ipv6: desired_ipv6_cidr };
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    for (const { pointer, message } of error.details) {
      const text = error.code === 'INVALID_CIDR' ? message : `${pointer.slice(1)} ${message}`;
      const { at } = service[fileField(pointer.slice(1))?.field ?? 'name'];
      refuse(
        at,
        text.replaceAll(/\w+_\w+/g, (word) => fileField(word)?.label ?? word),
      );
    }
    return undefined;
  }
}

function checkRoutes(routes: readonly ParsedRoute[], refuse: Refuse): readonly RouteSpec[] {
  const seen = new Map<string, string>();
  return routes.flatMap((route, index) => {
    const { at, complete, source_cidr, dest_cidr, source_site, dest_site } = route;
    if (!complete && !(source_cidr ?? dest_cidr ?? source_site ?? dest_site)) return [];
    const sites = {
      ...(source_site && { source_site: source_site.value }),
      ...(dest_site && { dest_site: dest_site.value }),
    };
    const given = {
      priority: route.priority?.value ?? DEFAULT_PRIORITY,
      source_cidr: source_cidr?.value ?? null,
      dest_cidr: dest_cidr?.value ?? null,
      ...sites,
      protocol: route.protocol?.value,
      ports: route.ports?.value.join(),
      except_cidrs: route.except_cidrs?.value,
    };
    // A file without `sites` may name those of the cluster.
    const rule = attempt(
      at,
      refuse,
      () => canonicalRule(given, '', (name) => name),
      (field) => route[field as 'ports']?.at,
    );
    if (rule === undefined) return [];
    const spec: RouteSpec = {
      priority: rule.priority,
      source_cidr: rule.source_cidr,
      dest_cidr: rule.dest_cidr,
      ...sites,
      ...choiceOf(rule),
      ...addedOfRoute(({ field }) => route[field]?.value),
    };
    if (complete)
      refuseTwice(
        seen,
        routeKey(spec),
        `routes[${index}]`,
        at,
        (first) => `this route duplicates ${first} of the service`,
        refuse,
      );
    return spec;
  });
}
