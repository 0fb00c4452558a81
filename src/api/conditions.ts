import { isKnownType } from '../../events/catalogue.ts';
import { lossesIn } from '../../events/log/lost-events.ts';
import { isCarried, namedExits } from '../../projections/desired/relevant.ts';
import { isBehindNat } from '../../projections/desired/site-networks.ts';
import { fullMembers, limitedMembers, unreviewedRefusals } from '../../projections/roles.ts';
import { isOfLink } from '../../projections/sites/layout.ts';
import { isLocalClient } from '../../projections/sites/local-clients.ts';
import { matchesOf } from '../../projections/sites/matches.ts';
import type { ServiceView, Views } from '../../projections/views.ts';
import { liveLock } from '../commands/cluster.ts';
import { absenceOf, isMember, setAsideReason } from '../commands/peers.ts';
import { ownRoleOf } from '../health/advice.ts';
import { isRecent } from '../health/conditions/of-facts.ts';
import type {
  AgentFacts,
  Facts,
  LicenseFacts,
  RoleFacts,
  UntrustedLicenseFacts,
  UplinkFacts,
} from '../health/facts.ts';
import { gatewayFacts } from '../health/gateways.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { schemeOf } from '../vocabulary/net/endpoint.ts';
import { likenessOf } from '../vocabulary/succession.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { accessFacts } from './access-facts.ts';
import type { ApiContext } from './context.ts';
import { formerMemberFacts } from './former-members.ts';
import { keptSourceFaults } from './kept-sources.ts';
import { localNetworkFacts } from './local-network-facts.ts';
import { ownAddressFacts } from './own-address.ts';
import { gatewaysOf, licenseResource, peerStatus } from './resources.ts';
import { routeGapsAt } from './route-gaps.ts';
import { siteFactsAt } from './site-facts.ts';
import { deviationFacts } from './traffic/deviations.ts';
import { isReturning, servicesNow } from './verdicts.ts';

const RECONCILERS = ['network', 'firewall', 'tproxy', 'iptun'] as const;

/** What readyz goes by. Anybody may ask for it, so it costs the same in a cluster of any size. */
export function readinessFacts(context: ApiContext): Facts & { readonly agent: AgentFacts } {
  const { views, projections, clock, options, identity } = context;
  const { cluster_id } = views.cluster();
  const own = views.peers.get(identity.peerId);
  return {
    now: clock.now(),
    agent: {
      url: `port ${options.port}`,
      silence: undefined,
      caughtUp: projections.caughtUp,
      position: projections.position,
      bootstrapped: cluster_id !== undefined,
      ...(cluster_id === undefined ? {} : { clusterId: cluster_id }),
      ...(own === undefined ? {} : { address: own.address }),
    },
    reconcilers: context.reconcilers.status().map((one) => ({
      name: one.name,
      state: one.state,
      error: one.last_error,
      condition: one.condition,
    })),
    ...(cluster_id === undefined ? {} : { license: licenseFacts(context) }),
  };
}

function licenseFacts(context: ApiContext): LicenseFacts | null {
  if (context.views.license() === undefined) return null;
  const license = licenseResource(context);
  return {
    licenseId: license.license_id,
    state: license.state,
    expiresAt: license.expires_at,
    maxNodes: license.max_nodes,
    maxServices: license.max_services,
    nodes: license.nodes,
    services: license.services,
  };
}

/** What this agent knows of its own health, for the table of conditions. Does not look at the kernel: that is drift's. */
export function factsOf(context: ApiContext): Facts {
  const { views, clock, identity } = context;
  const readiness = readinessFacts(context);
  const traffic = context.traffic.stats();
  const common: Facts = {
    ...readiness,
    api: { certificate: { expiresAt: Date.parse(context.certificate().validTo) } },
    measurementFault: context.measurements.fault() ?? null,
    ...(context.hostFacts === undefined ? {} : { host: context.hostFacts() }),
    ...(context.lockedSysctls && { lockedSysctls: context.lockedSysctls() }),
    ...(context.kernelFacts && {
      kernel: { ...context.kernelFacts, obstacles: [], ...context.closedFirewall?.(), joinsObstacles: true },
    }),
  };
  if (!readiness.license) return common;

  const tunnelPortOf = (exit: PeerId) =>
    context.peerSide.observed(exit).dialed_at?.tunnel_port ?? context.tunnels.stats().port;
  const localNetworksOf = localNetworkFacts(context);
  const silent = new Map(context.traffic.silentOverKcp().map(({ peerId, port }) => [peerId, port]));
  const rewrites = new Map(
    context.log
      .read({ types: ['checkpoint.inconsistent'] })
      .map((event) => [
        event.entity,
        event.type === 'checkpoint.inconsistent' && { size: event.data.size, event: event.id },
      ]),
  );
  const deviations = deviationFacts(context);
  const bypassed = new Map(
    deviations.flatMap((one) => (one.outcome === 'bypassed' ? [[one.service_id, one.count]] : [])),
  );
  const nowOf = servicesNow(context);
  const siteFacts = siteFactsAt(views, {
    id: identity.peerId,
    networks: context.networks(),
    interfaces: context.interfaces?.(),
    taken: context.takenNetworks?.().map(({ network }) => network.cidr) ?? [],
    masqueraded: context.masquerades?.().map(({ cidr }) => cidr),
    senders: context.measurements.recentClients(),
    failing: [
      ...deviations.flatMap(({ service_id, outcome, sample }) =>
        sample && (outcome === 'dropped' || outcome === 'failed')
          ? { service: service_id, address: sample.source, isFailure: outcome === 'failed' }
          : [],
      ),
      ...Object.entries(traffic.services).flatMap(([service, { foreignSource }]) =>
        isRecent(foreignSource) ? { service, address: foreignSource.address } : [],
      ),
    ],
  });
  const siteOf = gatewayFacts(
    views.sites().layout
      ? views.sites().all.map((site) => ({ name: site.name, gateways: gatewaysOf(context, site) }))
      : [],
  );
  const keptSourceOf = keptSourceFaults(context);
  const lock = liveLock(views, clock.now());
  const own = views.peers.get(identity.peerId);
  const hold = context.peerSide.holdReason();
  return {
    ...common,
    untrustedLicense: untrustedFacts(views),
    trust: trustFacts(context),
    losses: lossesIn(context.log).map(({ data }) => data),
    lock:
      lock === undefined
        ? null
        : { holder: lock.holder, purpose: lock.purpose, expiresAt: isoTime(lock.expires_at_ms) },
    guard: context.guardFacts(),
    ...(context.internetExit && { internetExit: context.internetExit.facts() }),
    access: accessFacts(views, context.areFlowsHidden?.()),
    deviations,
    routeGaps: routeGapsAt(views, { id: identity.peerId, networks: context.networks(), deviations }),
    siteFacts,
    pair: context.pair?.()?.facts ?? null,
    uplinks: uplinkFacts(context),
    retained: traffic.retained,
    clones: context.peerSide.clones(),
    ownAddress: ownAddressFacts(context),
    roles: roleFacts(views),
    formerMembers: formerMemberFacts(context),
    ownRole: ownRoleOf(
      views.peers.list().filter(({ membership }) => membership === 'member'),
      context.identity.peerId,
    ),
    membership: {
      local: own?.membership ?? 'member',
      ...(own?.forked_at === undefined ? {} : { forkedAt: own.forked_at }),
      ownFork: context.peerSide.ownFork(),
      ...(hold === undefined ? {} : { hold }),
      setAside: views.peers
        .list()
        .filter((peer) => peer.membership === 'set_aside')
        .map((peer) => ({
          name: peer.name,
          local: peer.id === identity.peerId,
          reason: setAsideReason(views),
        })),
    },
    peers: views.peers
      .list()
      .filter((peer) => isMember(peer) && peer.id !== identity.peerId)
      .map((peer) => {
        const observed = context.peerSide.observed(peer.id);
        const status = peerStatus(context, peer, observed);
        const { unwritable, stalled, forked } = observed;
        const rewrote = rewrites.get(peer.id);
        return {
          id: peer.id,
          name: peer.name,
          site: siteOf.get(peer.id),
          address: peer.address,
          scheme: schemeOf(peer.endpoints),
          isBehindNat: isBehindNat(peer),
          state: status.state,
          reason: status.reason,
          reasonCode: status.reason_code,
          isUnrelated: status.unrelated,
          ...(status.forked_at === null ? {} : { forkedAt: status.forked_at }),
          closedPorts: status.closed_ports,
          fallbacks: status.fallbacks,
          lag: status.lag,
          clockSkewMs: status.clock_skew_ms,
          ...(status.changes_held_until === null ? {} : { changesHeldUntil: status.changes_held_until }),
          kcpSilent: silent.get(peer.id) ?? null,
          throttle: context.traffic.throttle(peer.id) ?? null,
          rewrote: rewrote || null,
          unwritable: unwritable === true,
          stalled: stalled ?? null,
          reportsFork: forked === true,
          heardBy: status.heard_by,
          reachedBy: status.reached_by,
          reachedThrough: status.reached_through,
        };
      }),
    services: views.services.list().map((service) => {
      const { verdict, status, paths } = nowOf(service);
      const fallback = verdict.exits?.fallback;
      return {
        id: service.id,
        name: service.name,
        fromHere: service.source_peer_id === identity.peerId,
        isLocked: service.locked === true,
        routes: views.routes.countOf(service.id),
        requiresInterface: service.requires_interface,
        limitMbps: service.bandwidth_limit_mbps,
        failed: RECONCILERS.flatMap((name) =>
          status[name].state === 'failed'
            ? [{ reconciler: name, reason: status[name].reason ?? 'no reason given' }]
            : [],
        ),
        verdict,
        avoidsStandby: service.use_standby === false,
        connectsSites: service.connects !== undefined,
        isOfLink: isOfLink(views.sites().layout, views.connections().byId.get(service.id)),
        isOffStandby: Boolean(paths?.tcp.isStandbyOnly ?? paths?.tunnel.isStandbyOnly),
        fallbackExit: fallback
          ? (views.peers.get(fallback.peer_id as PeerId)?.name ?? fallback.peer_id)
          : null,
        gone: (isCarried(views, service) ? [] : [service.source_peer_id, service.target_peer_id]).flatMap(
          (id) => {
            const peer = views.peers.get(id);
            return peer?.membership === 'left' || peer?.membership === 'removed'
              ? [
                  {
                    id,
                    name: peer.name,
                    state: peer.membership,
                    hasSuccessor: views.peers
                      .list()
                      .some((one) => one.membership === 'member' && likenessOf(peer, one) !== undefined),
                  },
                ]
              : [];
          },
        ),
        bypassed: bypassed.get(service.id),
        full: traffic.services[service.id]?.full ?? null,
        crowded: traffic.services[service.id]?.crowded,
        timeouts: traffic.services[service.id]?.timeouts,
        loop: traffic.services[service.id]?.loop,
        keptSource: keptSourceOf(service),
        foreignSource:
          isLocalClient(views, service.id, traffic.services[service.id]?.foreignSource?.address ?? '::') ||
          siteFacts.undeclared.some(({ refused }) => refused?.service === service.name)
            ? undefined
            : traffic.services[service.id]?.foreignSource,
        lostDials: traffic.services[service.id]?.lostDials,
        standbys: paths === undefined ? [] : standbyFacts(context, service),
        ...localNetworksOf(service.id),
        tunnelPort:
          paths?.tunnel.fault && !isReturning(context, service.id, paths.tunnel)
            ? tunnelPortOf(paths.tunnel.exit)
            : null,
      };
    }),
  };
}

function uplinkFacts({ views, paths, identity }: ApiContext): readonly UplinkFacts[] {
  return views.peers
    .list()
    .filter(isMember)
    .flatMap(({ id, name }) =>
      paths.uplinksOf(id).map((one) => ({ ...one, peerId: id, peer: name, isLocal: id === identity.peerId })),
    );
}

/** A hub passes its clients' addresses on, so a limited member also feeds the services of its exits. */
function routesWithAnySource(views: Views): RoleFacts['anySource'] {
  const services = views.services.list();
  return services
    .filter(({ fully_transparent, keep_source }) => fully_transparent && !keep_source)
    .flatMap(({ id, name, source_peer_id: entry }) => {
      const feeders = services
        .filter((one) => namedExits(one).includes(entry))
        .map((one) => one.source_peer_id);
      const member = limitedMembers(views).find((one) => one.id === entry || feeders.includes(one.id))?.name;
      if (member === undefined) return [];
      for (const route of matchesOf(views, id))
        if (route.source_cidr === null && route.dest_cidr !== null)
          return { service: name, id, route: route.id, member };
      return [];
    });
}

function roleFacts(views: Views): RoleFacts {
  const { terms, lastSeqOf } = views.roles();
  return {
    full: fullMembers(views).map(({ name }) => name),
    anySource: routesWithAnySource(views),
    limited: limitedMembers(views).map(({ id, name }) => {
      const { count, last } = unreviewedRefusals(views, id) ?? {};
      return {
        id,
        name,
        eventsLeft: Math.max(0, (terms.get(id)?.lastSeq ?? 0) - lastSeqOf(id)),
        refused:
          count && last ? { count, lastType: isKnownType(last.type) ? last.type : 'an unknown type' } : null,
      };
    }),
  };
}

function standbyFacts({ views, exits }: ApiContext, service: ServiceView) {
  const absent = (service.fallback_peer_ids ?? []).flatMap((peer_id) => {
    const peer = views.peers.get(peer_id);
    return peer === undefined || isMember(peer) ? [] : [{ peer_id, reason: `it ${absenceOf(views, peer)}` }];
  });
  return [...exits.standbyFaults(service.id), ...absent].map(({ peer_id, reason }) => ({
    exit: views.peers.get(peer_id)?.name ?? peer_id,
    reason,
  }));
}

/** Null also once whoever installed it is out of the cluster: it never counted here, and nothing is left to do about it. */
function untrustedFacts(views: Views): UntrustedLicenseFacts | null {
  const inForce = views.license();
  const found = views.untrustedLicense();
  const installedBy = (found?.installed_by ?? []).flatMap((id) => {
    const peer = views.peers.get(id);
    return isMember(peer) ? [peer?.name ?? id] : [];
  });
  if (inForce === undefined || found === undefined || installedBy.length === 0) return null;
  const { license_id: licenseId, issued_at: issuedAt, customer_id: customer } = found.license;
  const otherCustomer = customer === inForce.customer_id ? null : customer;
  return { licenseId, otherCustomer, issuedAt, installedBy, inForce: inForce.license_id };
}

function trustFacts({ trustRoots, options }: ApiContext): NonNullable<Facts['trust']> {
  try {
    return { directory: options.trustRoots, roots: trustRoots().length, fault: undefined };
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    return { directory: options.trustRoots, roots: 0, fault: error.message };
  }
}
