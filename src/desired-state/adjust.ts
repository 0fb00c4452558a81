/** Adjusts the configured state to the circumstances of this host. Pure. */

import type {
  DefaultRoutes,
  DesiredName,
  DesiredServices,
  DesiredTproxyService,
  GuardedNetworks,
  InnerNetwork,
  Protection,
} from '../../projections/desired/contract.ts';
import { isDefault } from '../../projections/desired/site-networks.ts';
import type { Cidr, PeerId } from '../vocabulary/brand.ts';
import { networkIndex } from '../vocabulary/net/network-index.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';
import type { Detours, Queued } from './contract.ts';
import type { KnownNetwork } from './inner-networks.ts';
import { markSpilling, withTunnels } from './tunneled-tcp.ts';

export interface Circumstances {
  /** A clone stops every service and keeps its configuration. */
  readonly stopped: boolean;
  readonly detours: Detours;
  readonly inner: readonly (InnerNetwork & Partial<Pick<KnownNetwork, 'interface' | 'outside'>>)[];
  readonly protection?: Protection | undefined;
  /** The interfaces with a default route, if an access rule needs them. */
  readonly uplinks?: readonly string[] | undefined;
  readonly queued?: Queued;
  readonly clientNetworks?: readonly Cidr[] | undefined;
}

type Configured = <N extends DesiredName>(name: N) => DesiredServices[N];

/**
 * The silent tunnels that a service with `on_failure: direct` uses. All services of an exit share its tunnel, so they all bypass
 * it; the guard then refuses the packets of those with `reject`.
 */
export const bypassedTunnels = (configured: Configured, detours: Detours): ReadonlySet<PeerId> =>
  new Set(
    configured('firewall').services.flatMap(({ service_id, on_failure }) => {
      const path = detours.get(service_id)?.tunnel;
      return on_failure === 'direct' && path?.fault ? [path.exit] : [];
    }),
  );

export const exitsOfEntry = ({ peer_id, standby_peer_ids = [] }: DesiredTproxyService) =>
  [peer_id, ...standby_peer_ids] as const;

/** A detour may name an exit that was just taken from the service, until the failover's next review. */
function exitInUse(entry: DesiredTproxyService, plane: 'tcp' | 'tunnel', detours: Detours): PeerId {
  const chosen = detours.get(entry.service_id)?.[plane].exit;
  return exitsOfEntry(entry).find((exit) => exit === chosen) ?? entry.peer_id;
}

/** The site's networks come from the configuration, so a new one is guarded before its first packet is decrypted. */
function siteNetworks(site: readonly Cidr[], all: Circumstances['inner']): readonly InnerNetwork[] {
  const known = new Set(all.flatMap(({ cidr, behind }) => (behind === 'assumed' ? [] : cidr)));
  return site.flatMap((cidr) => {
    const outside = all.find((one) => one.outside === 'beside a LAN' && isWithin(cidr, one.cidr));
    if (outside === undefined || known.has(cidr)) return [];
    const routed = outside.routed.filter((one) => isWithin(one, cidr));
    return { cidr, outer: outside.outer, routed, behind: 'assumed' } as const;
  });
}

/** The far end of a running flow goes on replying to a network that has left this site, and this host may have no route to it any more. */
function formerNetworks(
  { former = [], site = [], servers }: GuardedNetworks,
  defaults: DefaultRoutes,
): readonly InnerNetwork[] {
  const served = [...defaults.routed, ...site, ...servers.map(({ cidr }) => cidr)].filter(
    (one) => !isDefault(one),
  );
  return former.flatMap((cidr) => {
    if (served.some((one) => isWithin(cidr, one))) return [];
    const routed = served.filter((one) => isWithin(one, cidr));
    return { cidr, outer: defaults.interfaces, routed, behind: 'assumed' } as const;
  });
}

/** Also takes a client network off the declared ones if it contains a LAN of this host, whose own traffic must pass. */
function withInner(firewall: DesiredServices['firewall'], { inner: all, protection }: Circumstances) {
  const { guarded_exit, guarded_peers, guarded_networks: declared } = firewall;
  const ofSite = siteNetworks(declared?.site ?? [], all);
  const inner = all.filter(({ cidr, outside }) => !outside && !ofSite.some((one) => one.cidr === cidr));
  const outside = declared && all.find((one) => one.outside);
  const withUplinks = outside ? { ...firewall, uplinks: outside.outer } : firewall;
  const former = (declared && protection ? formerNetworks(declared, protection.defaults) : []).filter(
    ({ cidr }) => !inner.some((one) => one.cidr === cidr),
  );
  const inner_networks = [...inner, ...ofSite, ...former]
    .filter(({ behind }) => behind !== 'assumed' || guarded_exit)
    .map(({ cidr, outer, routed, behind }) => ({ cidr, outer, routed, ...(behind && { behind }) }));
  if (!(guarded_exit || guarded_peers) || inner_networks.length === 0) return withUplinks;
  const uplinks = new Set(inner.flatMap(({ outer }) => outer));
  const lans = inner.filter((one) => !uplinks.has(one.interface ?? ''));
  const networksBehind = (place: InnerNetwork['behind']) =>
    networkIndex(lans.flatMap(({ cidr, behind }) => (behind === place ? cidr : [])));
  const [connected, routed] = [networksBehind(undefined), networksBehind('router')];
  const isRemote = (cidr: string) =>
    !connected.has(cidr) && !connected.hasPartOf(cidr) && !routed.hasPartOf(cidr);
  return {
    ...withUplinks,
    inner_networks,
    ...(declared && { guarded_networks: { ...declared, clients: declared.clients.filter(isRemote) } }),
  };
}

export const ADJUST: {
  readonly [N in DesiredName]: (configured: Configured, now: Circumstances) => DesiredServices[N];
} = {
  interfaces: (configured, { stopped }) => (stopped ? [] : configured('interfaces')),

  firewall(configured, now) {
    const { stopped, detours, protection, uplinks: interfaces = [] } = now;
    const { access } = configured('firewall');
    const firewall = {
      ...withInner(configured('firewall'), now),
      ...(protection && { protection }),
      ...(access?.uplink && { access: { ...access, uplink: { ...access.uplink, interfaces } } }),
    };
    if (stopped) return { ...firewall, guard_only: true };
    const [{ entries }, iptun] = [configured('tproxy'), ADJUST.iptun(configured, now)];
    const services = withTunnels(firewall.services, entries, iptun, firewall.applies_forward_rules === true);
    return {
      ...firewall,
      ...(now.queued && { queues_packets: true }),
      ...(services.some((one) => one.tunnels_signed) && { signed_sources: now.clientNetworks ?? [] }),
      services: services.map((service) =>
        service.on_failure === 'direct' && detours.get(service.service_id)?.tcp.fault
          ? { ...service, rests: true }
          : service,
      ),
    };
  },

  tproxy(configured, now) {
    const { stopped, detours } = now;
    if (stopped) return { entries: [], exits: [] };
    const { entries, exits } = configured('tproxy');
    const switched = entries.map((entry) => {
      const peer_id = exitInUse(entry, 'tcp', detours);
      if (peer_id === entry.peer_id) return entry;
      return { ...entry, peer_id, standby_peer_ids: exitsOfEntry(entry).filter((exit) => exit !== peer_id) };
    });
    const spilling = markSpilling(switched, ADJUST.iptun(configured, now));
    if (!configured('firewall').applies_forward_rules) return { entries: spilling, exits };
    const inspected = now.queued === 'tcp' && ({ inspected: true } as const);
    return {
      entries: inspected ? spilling.map((entry) => ({ ...entry, ...inspected })) : spilling,
      exits: exits.map((exit) => ({ ...exit, filtered: true, ...inspected })),
    };
  },

  iptun(configured, { stopped, detours }) {
    if (stopped) return { peers: [] };
    const inUse = new Map(
      configured('tproxy').entries.map((entry) => [entry.service_id, exitInUse(entry, 'tunnel', detours)]),
    );
    const bypassed = bypassedTunnels(configured, detours);
    return {
      peers: configured('iptun').peers.map((peer) => ({
        ...peer,
        services: peer.services.map(({ standby: _, ...service }) =>
          (inUse.get(service.service_id) ?? peer.peer_id) === peer.peer_id
            ? service
            : { ...service, standby: true },
        ),
        ...(bypassed.has(peer.peer_id) ? { rests: true } : {}),
      })),
    };
  },
};
