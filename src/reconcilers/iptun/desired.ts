import { hash } from 'node:crypto';
import type { PeerId, ServiceId } from '../../../events/brand.ts';
import {
  type DesiredFirewall,
  type DesiredIptun,
  type DesiredTproxy,
  MARK,
} from '../../../projections/desired/contract.ts';
import { compareClasses, prefixLength } from '../../../projections/desired/precedence.ts';
import type {
  TunnelClass,
  TunnelConfig,
  TunnelPeer,
  TunnelPolicy,
  TunnelRoute,
  TunnelSide,
} from '../../engines/iptun/contract.ts';
import { type ClassHead, className } from '../firewall/select.ts';

/** The tunnel carries what the other planes do not, by the same routes: so it follows from all three. */
export interface DesiredTunnels {
  readonly iptun: DesiredIptun;
  readonly firewall: DesiredFirewall;
  readonly tproxy: DesiredTproxy;
}

/** SHA-256 over the digests of the parts. */
export const tunnelDigest = (parts: readonly string[]): string => hash('sha256', parts.join('\n'), 'hex');

export type EndpointOf = (peer: PeerId) => { readonly host: string; readonly port: number } | undefined;

const PREFIX = 'arctun';
/** Every tunnel's device, as nftables has it. */
export const DEVICES = `${PREFIX}*`;
/** `arctun` and the peer's number, which its mark has too: 10 characters. */
export const deviceName = (mark: number): string =>
  `${PREFIX}${(mark & MARK.numberMask).toString(16).padStart(4, '0')}`;

/** Whether any service may carry IPv6; one with an interface of its own carries whatever arrives there. */
export const carriesIpv6 = ({ firewall, tproxy }: DesiredTunnels): boolean =>
  firewall.classes.some((one) => one.family === 'ipv6') ||
  firewall.services.some((service) => service.interface_name !== null) ||
  tproxy.exits.some((exit) =>
    exit.destinations.some(({ source_cidr, dest_cidr }) => {
      const cidr = source_cidr ?? dest_cidr;
      return cidr === null || cidr.includes(':');
    }),
  );

/** The mark of the tunnel that each service enters here; 0 for a stopped service, which has none. */
export function marksOfServices({ firewall, iptun }: DesiredTunnels): ReadonlyMap<ServiceId, number> {
  const tunnels = new Map(
    iptun.peers.flatMap(({ mark, services }) =>
      services.filter(({ standby }) => !standby).map(({ service_id }) => [service_id, mark] as const),
    ),
  );
  return new Map(firewall.services.map(({ service_id }) => [service_id, tunnels.get(service_id) ?? 0]));
}

/** Of the tunnels whose peers are out of reach, and passed by. */
export const restingMarks = ({ iptun }: Pick<DesiredTunnels, 'iptun'>): readonly number[] =>
  iptun.peers.filter((peer) => peer.rests === true).map((peer) => peer.mark);

/** What the engine is told. Megabits become bits: 10^6, as for every link speed. */
export function toTunnelConfig(
  { iptun }: DesiredTunnels,
  policyOf: (peer: DesiredIptun['peers'][number]) => TunnelPolicy,
  endpointOf: EndpointOf,
): TunnelConfig {
  return {
    peers: iptun.peers.map(
      (peer): TunnelPeer => ({
        peerId: peer.peer_id,
        device: deviceName(peer.mark),
        endpoint: endpointOf(peer.peer_id),
        policy: policyOf(peer),
        limits: peer.services
          .filter((service) => service.bandwidth_limit_mbps > 0)
          .map((service) => ({
            serviceId: service.service_id,
            bitsPerSecond: Math.round(service.bandwidth_limit_mbps * 1e6),
          })),
      }),
    ),
  };
}

/** The service with an interface of its own that a peer's tunnel carries whatever no route names for; the oldest. */
export function fallbackOf(desired: DesiredTunnels, peer: DesiredIptun['peers'][number]): ServiceId | null {
  const ids = new Set(peer.services.map((service) => service.service_id));
  const found = desired.firewall.services.find(
    (service) => service.interface_name !== null && ids.has(service.service_id),
  );
  return found?.service_id ?? null;
}

/** What each peer may send, from what this host serves as an exit. */
export function exitSides({ iptun, tproxy }: DesiredTunnels): ReadonlyMap<PeerId, TunnelSide> {
  const sides = new Map(iptun.peers.map((peer) => [peer.peer_id, new OpenSide()]));
  for (const exit of tproxy.exits) {
    const side = sides.get(exit.peer_id);
    for (const { source_cidr, dest_cidr } of exit.destinations) {
      if (source_cidr === null && dest_cidr === null) side?.setFallback(exit.service_id);
      else side?.add(source_cidr, dest_cidr, exit.service_id);
    }
  }
  return new Map(Array.from(sides, ([peer, side]) => [peer, side.done()]));
}

class OpenSide {
  #fallback: string | null = null;
  readonly #classes = new Map<string, ClassHead & { readonly routes: TunnelRoute[] }>();

  setFallback(serviceId: string): void {
    this.#fallback ??= serviceId;
  }

  add(source: string | null, dest: string | null, serviceId: string): void {
    const head: ClassHead = {
      family: (source ?? dest ?? '').includes(':') ? 'ipv6' : 'ipv4',
      source_length: lengthOf(source),
      dest_length: lengthOf(dest),
    };
    const name = className(head);
    const known = this.#classes.get(name) ?? { ...head, routes: [] };
    this.#classes.set(name, known);
    known.routes.push({ source, dest, serviceId });
  }

  done(): TunnelSide {
    const classes = [...this.#classes.values()].sort(compareClasses);
    return { fallback: this.#fallback, classes: classes.map((one) => toTunnelClass(one, one.routes)) };
  }
}

const lengthOf = (cidr: string | null): number | null => (cidr === null ? null : prefixLength(cidr));

/** A class of routes as the engine has it. */
export const toTunnelClass = (
  { family, source_length, dest_length }: ClassHead,
  routes: TunnelClass['routes'],
): TunnelClass => ({ family, sourceLength: source_length, destLength: dest_length, routes });
