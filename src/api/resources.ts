import type { Fallback } from '../../events/text/fallback-text.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { credentialName } from '../../projections/names.ts';
import { matchesOfRoute } from '../../projections/sites/matches.ts';
import { connectionOf, countServices } from '../../projections/sites/stored-connections.ts';
import type {
  CredentialView,
  LockView,
  PeerView,
  RouteView,
  ServiceView,
  SiteView,
  Views,
} from '../../projections/views.ts';
import { requireLicense } from '../commands/gate.ts';
import { licenseStateAt, nextLicenseChange } from '../commands/license-state.ts';
import { forkedReason, isMember, requirePeer, setAsideReason } from '../commands/peers.ts';
import { interfaceNameOf } from '../commands/services.ts';
import type { Path } from '../desired-state/contract.ts';
import type { PeerObservation } from '../gossip/contract.ts';
import type { Finding } from '../health/contract.ts';
import { choiceOf } from '../vocabulary/net/route-choice.ts';
import { ADDED_PEER_SETTINGS } from '../vocabulary/peer-settings.ts';
import { addedOfRoute } from '../vocabulary/route-settings.ts';
import { addedValues } from '../vocabulary/service-settings.ts';
import { changedIn } from '../vocabulary/setting.ts';
import { namesSites } from '../vocabulary/sites.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import type { ApiContext } from './context.ts';
import { lazyList } from './http/json.ts';
import type { TunnelSide } from './ports.ts';
import { servicesNow } from './verdicts.ts';

type TunnelsNow = ReturnType<TunnelSide['stats']>['peers'];

/** A peer that answers but receives nothing is not shown as active. */
export const shownOf = (observed: PeerObservation): PeerObservation =>
  observed.state === 'active' && observed.cut_off !== undefined
    ? { ...observed, state: 'unreachable', reason: observed.cut_off.text, reason_code: observed.cut_off.code }
    : observed;

/** Resources as SPEC section 4 has them: what the log says, joined with what this host observes. */
export function peerResource(context: ApiContext, peer: PeerView, seen = context.peerSide.observed(peer.id)) {
  const isLocal = peer.id === context.identity.peerId;
  const observed = shownOf(seen);
  const hints = observed.hints?.filter((one) => one !== peer.address);
  return {
    id: peer.id,
    name: peer.name,
    public_key: peer.public_key,
    is_local: isLocal,
    address: peer.address,
    endpoints: peer.endpoints,
    inside_address: peer.inside_address ?? null,
    ...(hints?.length && { address_hints: hints }),
    tproxy_port: peer.tproxy_port ?? null,
    tunnel_port: peer.tunnel_port ?? null,
    uplinks: peer.uplinks ?? [],
    standby_uplinks: peer.standby_uplinks ?? [],
    uplink_addresses: peer.uplink_addresses ?? {},
    dialed_at: observed.dialed_at ?? null,
    state: stateOf(peer, isLocal, observed.state),
    reason: reasonOf(context, peer, isLocal, observed.reason),
    forked_at: peer.forked_at ?? null,
    closed_ports: isLocal || peer.membership !== 'member' ? [] : observed.closed_ports,
    api_access: peer.api_access,
    role: peer.role ?? 'full',
    reach: peer.reach ?? null,
    ...changedIn(ADDED_PEER_SETTINGS, peer),
    ...(peer.site_id && { site_id: peer.site_id }),
    refused_events: context.views.roles().refusals.get(peer.id)?.count ?? 0,
    last_seen_at: isLocal ? isoTime(context.clock.now()) : observed.last_seen_at,
    created_at: peer.created_at,
    version: peer.version,
    agent_version: isLocal ? context.options.version : (peer.agent_version ?? null),
    certificate: isLocal
      ? context.certificate().fingerprint256
      : peer.membership === 'member'
        ? observed.certificate
        : null,
    heard_by: isLocal ? [peer.id] : (observed.heard_by ?? null),
    calls_back: context.traffic.callsBack(peer.id),
    ...fallbacksOf(context, peer),
    reached_by: observed.reached_by ?? null,
    ...(observed.has_session && { key_exchange: 'X25519+ML-KEM-768' }),
    reached_through: observed.reached_by === 'member' ? (observed.through ?? []) : [],
  };
}

function fallbacksOf({ traffic, tunnels }: ApiContext, { id }: PeerView) {
  const fallbacks: Fallback[] = [];
  if (traffic.usesApiPort?.(id)) fallbacks.push('api_port');
  if (tunnels.isOverLink?.(id)) fallbacks.push('tunnel_link');
  return fallbacks.length > 0 && { fallbacks };
}

function stateOf(peer: PeerView, isLocal: boolean, observed: 'pending' | 'active' | 'unreachable') {
  switch (peer.membership) {
    case 'left':
    case 'removed':
      return peer.membership;
    case 'set_aside':
      // No node of the license is free for it; it waits for one.
      return 'pending';
    case 'member':
      return isLocal ? 'active' : observed;
  }
}

/** Why a peer is not active, where that is known. */
function reasonOf(
  { views }: ApiContext,
  peer: PeerView,
  isLocal: boolean,
  observed: string | null,
): string | null {
  if (peer.forked_at !== undefined && isMember(peer)) return forkedReason(peer.forked_at);
  if (peer.membership === 'set_aside') return setAsideReason(views);
  return isLocal || peer.membership !== 'member' ? null : observed;
}

export const gatewaysOf = (
  { views, identity, peerSide }: ApiContext,
  site: Pick<SiteView, 'gateways' | 'shared_address'>,
) =>
  site.gateways
    .map((id) => requirePeer(views, id))
    .map((peer) => ({
      id: peer.id,
      name: peer.name,
      is_reachable:
        stateOf(peer, peer.id === identity.peerId, shownOf(peerSide.observed(peer.id)).state) === 'active',
      is_active: site.shared_address !== null && peer.is_active_gateway === true,
    }));

/** A peer as `cluster status` shows it. */
export function peerStatus(context: ApiContext, peer: PeerView, seen = context.peerSide.observed(peer.id)) {
  const resource = peerResource(context, peer, seen);
  const observed = shownOf(seen);
  const { log, projections } = context;
  return Object.assign(resource, {
    membership: peer.membership,
    unrelated: observed.unrelated === true,
    reason_code:
      resource.reason === null
        ? null
        : resource.reason === observed.reason
          ? (observed.reason_code ?? 'other')
          : 'other',
    lag: resource.is_local ? 0 : observed.lag,
    log_head: resource.is_local ? log.head : observed.log_head,
    projection_digest: resource.is_local ? projections.digest() : observed.projection_digest,
    clock_skew_ms: resource.is_local ? 0 : observed.clock_skew_ms,
    changes_held_until: resource.is_local ? null : observed.changes_held_until,
  });
}

/** `tunnels` and `nowOf`: read once where many services are shown. */
export function serviceResource(
  context: ApiContext,
  service: ServiceView,
  tunnels: TunnelsNow = context.tunnels.stats().peers,
  routes = context.views.routes.ofService(service.id),
  nowOf = servicesNow(context),
) {
  const { verdict, status, paths } = nowOf(service);
  const deviations = verdict.faults.flatMap(({ counted, since }) =>
    counted && since ? { ...counted, since } : [],
  );
  const connection = connectionOf(context.views, service);
  const hasInterface = service.requires_interface;
  const isUp =
    hasInterface && service.source_peer_id === context.identity.peerId && status.network.state === 'applied';
  return {
    id: service.id,
    name: service.name,
    source_peer_id: service.source_peer_id,
    target_peer_id: service.target_peer_id,
    transport_type: service.transport_type,
    requires_interface: hasInterface,
    desired_ipv4_cidr: service.desired_ipv4_cidr,
    desired_ipv6_cidr: service.desired_ipv6_cidr,
    interface_name: hasInterface ? interfaceNameOf(service.id) : null,
    // What the interface has now, and only the host it is on can know that.
    interface_ipv4_cidr: isUp ? service.desired_ipv4_cidr : null,
    interface_ipv6_cidr: isUp ? service.desired_ipv6_cidr : null,
    fully_transparent: service.fully_transparent,
    bandwidth_limit_mbps: service.bandwidth_limit_mbps,
    on_failure: service.on_failure,
    ...addedValues(service),
    ...(connection && {
      connects: service.connects ?? { site_id: connection.from, to_site_id: connection.to },
    }),
    route_count: context.views.routes.countOf(service.id),
    routes: lazyList(routes, (route) => routeResource(context.views, route)),
    created_at: service.created_at,
    updated_at: service.updated_at,
    version: service.version,
    carried_by: carriedBy(context, service, paths?.tcp),
    tunnel: tunnelTo(context, service, paths?.tunnel, tunnels),
    unreachable: paths?.tcp.fault ?? null,
    status,
    ...(deviations.length > 0 && { deviations }),
    verdict,
  };
}

const skippedBy = (path: Path | undefined) => (path?.skipped.length ? { skipped: path.skipped } : {});

export function carriedBy(
  context: ApiContext,
  { id, fallback_peer_ids }: ServiceView,
  path: Path | undefined,
) {
  const carriage = context.traffic.carriage(id);
  if (carriage === undefined) return null;
  const { transport, reason, roundTripMs, loss } = carriage;
  const now = context.measurements.throughput().get(id);
  return {
    transport,
    reason,
    round_trip_ms: roundTripMs === null ? null : Math.round(roundTripMs * 10) / 10,
    loss_percent: loss === null ? null : Math.round(loss * 1_000) / 10,
    ...(fallback_peer_ids && path && { peer_id: path.exit }),
    ...skippedBy(path),
    ...(now && { download: now.download, upload: now.upload }),
  };
}

/** Null on hosts that are neither end, and where no tunnel stands. */
function tunnelTo(
  { identity }: ApiContext,
  service: ServiceView,
  path: Path | undefined,
  tunnels: TunnelsNow,
) {
  const { source_peer_id: source, target_peer_id: target } = service;
  if (identity.peerId !== source && !namedExits(service).includes(identity.peerId)) return null;
  const far = identity.peerId === source ? (path?.exit ?? target) : source;
  const tunnel = tunnels.find(({ peerId }) => peerId === far);
  if (tunnel === undefined) return null;
  return {
    peer_id: far,
    device: tunnel.device,
    endpoint: tunnel.endpoint,
    aead: tunnel.aead,
    mtu: tunnel.mtu,
    handshake_age_ms: tunnel.handshakeAgeMs,
    heard_ago_ms: tunnel.heardAgoMs,
    bytes_sent: tunnel.sent.bytes,
    bytes_received: tunnel.received.bytes,
    datagrams_received: tunnel.received.datagrams,
    datagrams_lost: tunnel.lost,
    ...(path?.fault ? { unreachable: path.fault } : {}),
    ...skippedBy(path),
  };
}

function sitesIn(views: Views, route: RouteView) {
  const { source_site_id, dest_site_id } = route;
  const { nameOf } = views.sites();
  return {
    ...(source_site_id && { source_site: nameOf(source_site_id) ?? source_site_id }),
    ...(dest_site_id && { dest_site: nameOf(dest_site_id) ?? dest_site_id }),
    matches: matchesOfRoute(views, route).map(({ source_cidr, dest_cidr }) => ({ source_cidr, dest_cidr })),
  };
}

export const routeResource = (views: Views, route: RouteView) => ({
  id: route.id,
  service_id: route.service_id,
  priority: route.priority,
  source_cidr: route.source_cidr,
  dest_cidr: route.dest_cidr,
  ...(namesSites(route) && sitesIn(views, route)),
  ...choiceOf(route),
  ...addedOfRoute(({ field }) => route[field] ?? null),
  created_at: route.created_at,
  version: route.version,
});

export const credentialResource = (context: ApiContext, credential: CredentialView) => ({
  client_id: credential.client_id,
  name: credentialName(context.views, credential) ?? null,
  scopes: credential.scopes,
  license_id: credential.license_id,
  site: credential.site ?? null,
  created_at: credential.created_at,
  last_used_at: context.credentialUse.lastUsedAt(credential.client_id),
  version: credential.version,
});

export function licenseResource(context: ApiContext) {
  const { views, clock } = context;
  const license = requireLicense(views);
  const now = clock.now();
  const next = nextLicenseChange(license.expires_at, now);
  return {
    ...license,
    state: licenseStateAt(license.expires_at, now),
    state_changes_at: next === undefined ? null : isoTime(next),
    nodes: views.peers
      .list()
      .filter(({ membership }) => membership === 'member' || membership === 'set_aside').length,
    services: countServices(views),
  };
}

export const lockResource = (lock: LockView | undefined) =>
  lock === undefined
    ? null
    : {
        fence: lock.fence,
        holder: lock.holder,
        purpose: lock.purpose,
        expires_at: isoTime(lock.expires_at_ms),
        peer_id: lock.peer_id,
      };

/** A health condition that holds. */
export const conditionResource = ({
  code,
  severity,
  area,
  subject,
  about,
  text,
  remedy,
  steps,
}: Finding) => ({
  code,
  severity,
  area,
  subject: subject ?? null,
  about: about ?? null,
  text,
  remedy,
  steps: [...steps],
});
