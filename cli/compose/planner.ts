import { isDeepStrictEqual } from 'node:util';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { hasIpv6Twin, ipv6Twins } from '../../src/vocabulary/net/ipv6-twin.ts';
import { choiceText, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { PEER_SETTINGS, type PeerField } from '../../src/vocabulary/peer-settings.ts';
import { ADDED_ROUTE_SETTINGS, addedOfRoute } from '../../src/vocabulary/route-settings.ts';
import { Failure } from '../failure.ts';
import { hasSite } from '../text/route-sides.ts';
import { planAccess } from './access/plan.ts';
import type { ClusterState, MemberState, RouteState, ServiceState } from './cluster-state.ts';
import type {
  AddPeer,
  Change,
  ChangePeer,
  Contact,
  FieldChange,
  Plan,
  PlanRequest,
  RouteChanges,
  WantedPeer,
  WantedService,
} from './plan.ts';
import { planConnections } from './sites/connections.ts';
import { isSameValue, planSites, type SitePlan } from './sites/plan.ts';
import { sitesNamedBy, withSitesRenamed } from './sites/spec.ts';
import {
  type PeerSpec,
  type RouteSpec,
  routeKey,
  SERVICE_FIELDS,
  type ServiceField,
  type ServiceSpec,
  type SiteSpec,
  sidesOf,
  withPeersRenamed,
} from './spec.ts';

/**
 * The changes that make a cluster equal to the request. Pure, and the only place that compares: `diff`, `apply` and
 * `rollback` show and carry out the same plan. Peers are added and changed, never removed.
 * @throws Failure when names do not tell things of the cluster apart
 */
export function planChanges(request: PlanRequest): Plan {
  const { peers, state } = request;
  const members = matchMembers(request);
  // A peer that gets another name is the same peer to the services that have it.
  const renamed = new Map(
    [...members].flatMap(([name, member]) => (name === member.name ? [] : [[member.name, name] as const])),
  );
  const nameOf = (name: string) => renamed.get(name) ?? name;
  const present = (state.sites ?? []).map((site) => ({ ...site, gateways: site.gateways.map(nameOf) }));
  const sites = planSites(request.sites ?? present, present, request.removableSite ?? (() => false));
  const siteOf = new Map(sites.after.flatMap((site) => site.gateways.map((name) => [name, site] as const)));
  const peerChanges = peers.flatMap((peer) => {
    const { client_networks: _, ...gateway } = peer;
    return planPeer(siteOf.has(peer.name) ? gateway : peer, members.get(peer.name), request.contacts);
  });
  const listed = state.services.map((service) => ({
    ...service,
    ...(service.connects && {
      connects: { ...service.connects, far: sites.renamed.get(service.connects.far) ?? service.connects.far },
    }),
    ...withPeersRenamed(service, renamed),
    routes: withSitesRenamed(service.routes, sites.renamed),
  }));
  const differ = (service: WantedService, before: ServiceState | undefined) =>
    planService(request.isPast ? service : withIpv6(service, before, request.services), before);
  const connections = planConnections(request, listed, sites, differ);
  const { wanted: services, current } = connections;
  const removable = (service: ServiceState) =>
    connections.displaced.has(service) || request.removable(service);
  const matched = matchServices(services, current, removable);
  const kept = new Set([...matched.values()].map(({ id }) => id));
  const extra = current.filter(({ id }) => !kept.has(id));
  const removed = extra.filter(removable);
  const serviceChanges = [
    ...connections.changes,
    ...services.flatMap((service) => differ(service, matched.get(service))),
  ];
  requireNamedSites(serviceChanges, sites);
  const access = planAccess(request.access, state.access ?? [], sites);
  return {
    ...(present.length + sites.after.length > 0 && { sites }),
    changes: [
      ...peerChanges,
      ...sites.changes,
      ...access.changes,
      ...serviceChanges,
      ...removed.map(
        (service): Change => ({ kind: 'service', action: 'remove', name: service.name, service }),
      ),
    ],
    warnings: [
      ...connections.warnings,
      ...mergeWarnings(peerChanges, request),
      ...loopbackWarnings(peerChanges, request),
      ...replacedWarnings(members, request),
      ...strangers(members, state, siteOf),
      ...(request.isPast ? [] : [...sites.warnings, ...ignoredNetworks(peers, siteOf), ...access.warnings]),
      ...leftAlone(extra.filter((service) => !removable(service))),
    ],
  };
}

/** By the names of their gateways. */
type Served = ReadonlyMap<string, SiteSpec>;

const ignoredNetworks = (peers: readonly PeerSpec[], siteOf: Served): readonly string[] =>
  peers.flatMap((peer) => {
    const site = siteOf.get(peer.name);
    return site && peer.client_networks && !isSameValue(peer.client_networks, site.networks)
      ? `the client_networks of '${peer.name}' are ignored, because it is a gateway of site '${site.name}'. To change the site's networks, list it under 'sites'`
      : [];
  });

/** A file without `sites` may name those of the cluster. */
function requireNamedSites(changes: readonly Change[], { after }: SitePlan): void {
  for (const change of changes) {
    if (change.kind !== 'service' || change.action === 'remove') continue;
    const routes = change.action === 'add' ? change.service.routes : change.routes.added;
    const unknown = routes
      .filter(hasSite)
      .flatMap(sitesNamedBy)
      .find((name) => !after.some((site) => site.name === name));
    if (unknown !== undefined)
      throw new Failure(
        EXIT.configuration,
        `a route of service '${change.name}' names the site '${unknown}', which is neither in the file nor in the cluster; see: arctic sites list`,
      );
  }
}

const quoted = (names: readonly string[]): string => names.map((name) => `'${name}'`).join(', ');

/** The member a peer of the file is: by id, by the agent that answers at its address, by name, by address. */
function matchMembers(request: PlanRequest): ReadonlyMap<string, MemberState> {
  const { members } = request.state;
  const matched = new Map<string, MemberState>();
  const holders = new Map<string, string>();
  const byId = new Map<string | undefined, MemberState>(members.map((member) => [member.id, member]));
  const byName = Map.groupBy(members, ({ name }) => name);
  const byAddress = Map.groupBy(members, ({ address }) => address.toLowerCase());
  for (const peer of request.peers) {
    const contact = request.contacts.get(peer.name);
    const answering = contact?.kind === 'bootstrapped' && !peer.shared_address ? contact.peerId : undefined;
    const named = byName.get(peer.name) ?? [];
    if (named.length > 1)
      throw new Failure(
        EXIT.general,
        `${named.length} peers of the cluster have the name '${peer.name}' (${named.map(({ id }) => id).join(', ')}); ` +
          'rename one with: arctic peers update ID --name NAME',
      );
    if (peer.shared_address && named.length === 0)
      throw new Failure(
        EXIT.configuration,
        `peer '${peer.name}' has a shared address, and no member has that name. First run this on that peer's host: arctic setup --join`,
      );
    const member =
      byId.get(peer.id ?? answering) ??
      named[0] ??
      byAddress.get(peer.address.toLowerCase())?.find(({ role }) => role !== 'limited');
    if (member === undefined) continue;
    const other = holders.get(member.id);
    if (other !== undefined)
      throw new Failure(
        EXIT.configuration,
        `the peers '${other}' and '${peer.name}' of the file are the same member of the cluster ` +
          `(${member.name}, ${member.address}); check their addresses.`,
      );
    holders.set(member.id, peer.name);
    matched.set(peer.name, member);
  }
  return matched;
}

function planPeer(
  peer: WantedPeer,
  member: MemberState | undefined,
  contacts: ReadonlyMap<string, Contact>,
): readonly (AddPeer | ChangePeer)[] {
  if (member === undefined) {
    const contact = contacts.get(peer.name) ?? { kind: 'unreachable', reason: 'it was not asked' };
    return [{ kind: 'peer', action: 'add', name: peer.name, peer, contact }];
  }
  const fields = PEER_SETTINGS.flatMap(({ field, default: usual }): readonly FieldChange<PeerField>[] => {
    const [before = usual ?? null, after] = [member[field], peer[field]];
    // A file that names the private address does not undo its adoption of a NAT's.
    const stays =
      after === undefined ||
      isDeepStrictEqual(after, before) ||
      (field === 'address' && after === member.inside_address);
    return stays ? [] : [{ field, label: field, before, after }];
  });
  return fields.length === 0 ? [] : [{ kind: 'peer', action: 'change', name: member.name, member, fields }];
}

/**
 * By id where one is given and still there, else by name. One that would go while another comes in its place, for the same
 * traffic between the same peers, was renamed: it is kept, and its connections with it.
 */
function matchServices<W extends WantedService, S extends ServiceState>(
  wanted: readonly W[],
  current: readonly S[],
  removable: (service: S) => boolean,
): ReadonlyMap<W, S> {
  const matched = new Map<W, S>();
  const free = new Set(current);
  const matchBy = (keyOf: (service: W | S) => string | undefined, choose: (found: S[]) => S | undefined) => {
    if (matched.size === wanted.length || free.size === 0) return;
    const groups = Map.groupBy(free, keyOf);
    for (const service of wanted.filter((one) => !matched.has(one))) {
      const chosen = choose(groups.get(keyOf(service))?.filter((one) => free.has(one)) ?? []);
      if (chosen === undefined) continue;
      matched.set(service, chosen);
      free.delete(chosen);
    }
  };
  matchBy(
    ({ id }) => id,
    ([own]) => own,
  );
  matchBy(
    ({ name }) => name,
    (named) => {
      if (named.length <= 1) return named[0];
      throw new Failure(
        EXIT.general,
        `${named.length} services of the cluster have the name '${named[0]?.name}' (${named.map(({ id }) => id).join(', ')}); ` +
          'rename one with: arctic services update ID --name NAME',
      );
    },
  );
  matchBy(placeOf, (same) => same.find(removable));
  return matched;
}

/** What a service is there for, whatever it is called. */
const placeOf = (service: ServiceSpec): string =>
  JSON.stringify([
    service.source_peer,
    service.target_peer,
    service.interface_ipv4,
    service.interface_ipv6,
    [...service.routes, ...ipv6Twins(service.routes, service.routes)].map(trafficOf).sort(),
  ]);

/** A new route to all of IPv4 gets its IPv6 twin, and an existing one keeps the twin that it has. */
function withIpv6(
  wanted: WantedService,
  before: ServiceState | undefined,
  all: readonly WantedService[],
): WantedService {
  if (!wanted.routes.some(hasIpv6Twin)) return wanted;
  const listed = all.flatMap(({ source_peer, routes }) => (source_peer === wanted.source_peer ? routes : []));
  const present = new Set(before?.routes.map(trafficOf));
  const takesBoth = (route: RouteSpec): boolean =>
    !present.has(trafficOf(route)) || ipv6Twins([route], before?.routes ?? []).length === 0;
  const twins = ipv6Twins(wanted.routes.filter(takesBoth), listed);
  return { ...wanted, routes: [...wanted.routes, ...twins] };
}

function planService(wanted: WantedService, before: ServiceState | undefined): readonly Change[] {
  if (before === undefined) return [{ kind: 'service', action: 'add', name: wanted.name, service: wanted }];
  // A past state always says whether the service was locked.
  const keepsLock = before.locked && wanted.id === undefined && !wanted.unlocks;
  const service = {
    ...wanted,
    ...(keepsLock && { locked: true }),
    ...(wanted.keepsFailureAction && { on_failure: before.on_failure }),
  };
  const fields = SERVICE_FIELDS.flatMap(({ field, label }): readonly FieldChange<ServiceField>[] =>
    JSON.stringify(before[field]) === JSON.stringify(service[field])
      ? []
      : [{ field, label, before: before[field], after: service[field] }],
  );
  const routes = planRoutes(service.routes, before.routes);
  const same = routes.added.length + routes.changed.length + routes.removed.length === 0;
  if (fields.length === 0 && same) return [];
  return [{ kind: 'service', action: 'change', name: before.name, before, after: service, fields, routes }];
}

/** A route cannot change between plain and narrowed. One that names a site cannot change its choice at all. */
const trafficOf = (route: RouteSpec): string =>
  `${sidesOf(route)} ${hasSite(route) ? choiceText(route) : isNarrowed(route)}`;

function takeNearest(spare: RouteState[], route: RouteSpec): RouteState | undefined {
  const same = spare.findIndex((one) => choiceText(one) === choiceText(route));
  return spare.splice(Math.max(0, same), 1)[0];
}

/** Routes are compared as a set. One that only changed its priority or its choice is changed, so that it keeps its place among equals. */
function planRoutes(wanted: readonly RouteSpec[], current: readonly RouteState[]): RouteChanges {
  if (wanted === current) return { added: [], changed: [], removed: [] };
  const wantedKeys = new Set(wanted.map(routeKey));
  const currentByKey = new Map<string, RouteState>();
  const unwanted: RouteState[] = [];
  for (const route of current) {
    const key = routeKey(route);
    if (wantedKeys.has(key)) currentByKey.set(key, route);
    else unwanted.push(route);
  }
  const spare = Map.groupBy(unwanted, trafficOf);
  const added: RouteSpec[] = [];
  const changed: { before: RouteState; after: RouteSpec }[] = [];
  for (const route of wanted) {
    const before = currentByKey.get(routeKey(route)) ?? takeNearest(spare.get(trafficOf(route)) ?? [], route);
    if (before === undefined) {
      added.push(route);
      continue;
    }
    // Without the key an unset setting stays so, and any other has the default.
    const settings = addedOfRoute(({ field, default: usual }) =>
      route[field] !== undefined ? route[field] : before[field] == null ? before[field] : usual,
    );
    if (
      routeKey(before) !== routeKey(route) ||
      ADDED_ROUTE_SETTINGS.some(({ field }) => before[field] !== settings[field])
    )
      changed.push({ before, after: { ...route, ...settings } });
  }
  return { added, changed, removed: [...spare.values()].flat() };
}

/** Addresses that lead every host to itself. */
const LOOPBACK = /^(localhost|127\.[0-9.]+|\[::1\]|0\.0\.0\.0|\[::\]):/i;

function loopbackWarnings(
  changes: readonly (AddPeer | ChangePeer)[],
  { peers }: PlanRequest,
): readonly string[] {
  if (peers.length < 2) return [];
  return changes.flatMap((change) => {
    const address =
      change.action === 'add'
        ? change.peer.address
        : String(change.fields.find(({ field }) => field === 'address')?.after ?? '');
    return LOOPBACK.test(address)
      ? [`${address} is a loopback address, so peers on other hosts will not find '${change.name}' there`]
      : [];
  });
}

function mergeWarnings(changes: readonly Change[], { state }: PlanRequest): readonly string[] {
  if (state.members.length === 0) return [];
  return changes.flatMap((change) =>
    change.kind === 'peer' && change.action === 'add' && change.contact.kind === 'bootstrapped'
      ? [
          `peer '${change.name}' (${change.peer.address}) is already bootstrapped, in ${change.contact.clusterId}; ` +
            "joining it merges all of that cluster's configuration into this one",
        ]
      : [],
  );
}

/** A host that was set up anew has another identity, and its former one stays a member: nothing of the file would reach the new agent. */
function replacedWarnings(
  members: ReadonlyMap<string, MemberState>,
  { peers, contacts }: PlanRequest,
): readonly string[] {
  return peers.flatMap(({ name, address, shared_address }) => {
    if (shared_address) return [];
    const member = members.get(name);
    const contact = contacts.get(name);
    if (member === undefined || member.isHidden || contact === undefined || contact.kind === 'unreachable')
      return [];
    if (contact.kind === 'bootstrapped' && contact.peerId === member.id) return [];
    const found = contact.kind === 'bare' ? 'an agent that is not bootstrapped' : contact.peerId;
    return [
      `the agent at ${address} is ${found}, not the cluster's peer '${member.name}'. If its host was reinstalled, replace the ` +
        `old peer ('arctic peers invite --replace ${member.id}') and apply the file again`,
    ];
  });
}

function strangers(
  members: ReadonlyMap<string, MemberState>,
  state: ClusterState,
  siteOf: Served,
): readonly string[] {
  const known = new Set(members.values());
  const others = state.members.flatMap((one) =>
    known.has(one) || siteOf.get(one.name)?.keepsGateways ? [] : one.name,
  );
  if (others.length === 0) return [];
  const [what, are] = others.length === 1 ? ['a peer', 'is'] : [`${others.length} peers`, 'are'];
  return [
    `${what} of the cluster ${are} not in the file and stay${others.length === 1 ? 's' : ''}: ${quoted(others)}`,
  ];
}

function leftAlone(services: readonly ServiceState[]): readonly string[] {
  if (services.length === 0) return [];
  const names = quoted(services.map(({ name }) => name));
  return services.length === 1
    ? [`a service of the cluster is not in the file and stays (--prune would delete it): ${names}`]
    : [
        `${services.length} services of the cluster are not in the file and stay (--prune would delete them): ${names}`,
      ];
}
