/** Turns the kernel's notes of unfinished packets (drop-probes.ts) into growth by service. Pure. */

import type { RouteClass } from '../../projections/desired/contract.ts';
import { findRoute } from '../../projections/desired/find-route.ts';
import type { NftTally } from '../kernel/contract.ts';
import { hostWord } from '../kernel/nft/expressions.ts';
import { readSample } from '../rules/shared/tally.ts';
import { type DesiredTunnels, marksOfServices, restingMarks } from '../rules/tunnel/desired.ts';
import type { ServiceId } from '../vocabulary/brand.ts';
import type { Side } from '../vocabulary/deviation.ts';
import { isHexIn } from '../vocabulary/net/cidr.ts';
import { type Growth, TCP } from './growth.ts';

/** No packet is under way for so long, also not in the queue of another program. */
const STUCK_MS = 1_500;
/** A note that counts so many packets, and still grows, is not that of a packet under way. */
const STUCK_PACKETS = 3;

type Owner = Pick<Growth, 'service_id' | 'side' | 'isFromClient'>;

/** An exit has no pieces of its narrowed routes, so their prefixes decide. */
export const exitClasses = ({ routes }: DesiredTunnels['tproxy'], service: string): readonly RouteClass[] =>
  (routes.get(service as ServiceId) ?? []).map(({ narrowed: _, ...one }) => one);

export const findRouteOf = (
  classes: readonly RouteClass[],
  { source, destination, protocol, port }: Growth['packet'],
  isFromClient: boolean,
  sourcePort: number,
) =>
  isFromClient
    ? findRoute(classes, source, destination, { protocol, port })
    : findRoute(classes, destination, source, { protocol, port: sourcePort });

/** The service whose route covers the packet or its question. Without a route, the interface of a service has captured it. */
function ownerOf(
  { firewall, tproxy }: DesiredTunnels,
  packet: Growth['packet'],
  key: Buffer,
): Owner | undefined {
  const sourcePort = key.readUInt16BE(key.length - 4);
  // All branches have routes to the same networks, so the client's address tells their services apart.
  const tablesOf = (client: string) => {
    const lists = [...new Set(tproxy.exits.map(({ kept_sources }) => kept_sources))];
    const showing = new Set(lists.filter((sources) => isHexIn(sources, client)));
    const own = tproxy.exits.filter(({ kept_sources }) => showing.has(kept_sources));
    return [
      ['entry', firewall.classes] as const,
      ...[...own, ...tproxy.exits].map(
        ({ service_id }) => ['exit', exitClasses(tproxy, service_id)] as const,
      ),
    ];
  };
  for (const isFromClient of [true, false])
    for (const [side, classes] of tablesOf(isFromClient ? packet.source : packet.destination)) {
      const route = findRouteOf(classes, packet, isFromClient, sourcePort);
      if (route !== undefined) return { service_id: route.service_id, side, isFromClient };
    }
  const byInterface = (side: Side, service: { readonly service_id: string } | undefined) =>
    service && { service_id: service.service_id, side, isFromClient: true };
  return (
    byInterface(
      'entry',
      firewall.services.find(({ interface_name }) => interface_name !== null),
    ) ??
    byInterface(
      'exit',
      tproxy.exits.find(({ has_interface }) => has_interface),
    )
  );
}

/** The service that has refused a source. The key begins with the mark of the packet's tunnel. */
export const refuserOf: typeof ownerOf = ({ iptun, tproxy }, packet, key) => {
  const entry = iptun.peers.find(({ mark }) => hostWord(mark) === key.toString('hex', 0, 4));
  const own = tproxy.exits.filter(({ peer_id, kept_sources }) => kept_sources && peer_id === entry?.peer_id);
  const service =
    own.find(({ service_id }) => findRouteOf(exitClasses(tproxy, service_id), packet, true, 0)) ?? own[0];
  return service && { service_id: service.service_id, side: 'exit', isFromClient: true };
};

/**
 * A hub notes a packet as it leaves a tunnel. If the next tunnel is down, its own guard drops the packet as `reject` demands: that of
 * the packet's service, or that of the reverse service, to whose clients the packet could be a reply.
 */
function isRefused(desired: DesiredTunnels, { service_id, side }: Owner, packet: Growth['packet']): boolean {
  const { services, guarded_networks } = desired.firewall;
  const service = services.find((one) => one.service_id === service_id);
  if (side !== 'entry' || packet.protocol === TCP || service === undefined) return false;
  if (service.on_failure !== 'reject' && !isHexIn(guarded_networks?.clients, packet.destination))
    return false;
  const tunnel = marksOfServices(desired).get(service.service_id);
  return tunnel === undefined || restingMarks(desired).includes(tunnel);
}

export function createDropReader(findOwner = ownerOf) {
  /** By note: its packets at the last reading, and how many of them were reported. */
  let before = new Map<string, { readonly packets: number; readonly reported: number }>();

  /** `denied`: the keys of the notes whose packets the access rules drop. */
  return (
    notes: readonly NftTally[],
    desired: DesiredTunnels,
    denied?: ReadonlySet<string>,
  ): readonly Growth[] => {
    const known = before;
    before = new Map();
    return notes.flatMap(({ key, data = '', packets, idleMs }) => {
      const last = known.get(key + data);
      const isSame = last !== undefined && packets >= last.packets;
      const isStuck = isSame && (idleMs >= STUCK_MS || (packets > last.packets && packets >= STUCK_PACKETS));
      const reported = isSame ? last.reported : 0;
      before.set(key + data, { packets, reported: isStuck ? packets : reported });
      if (!isStuck || packets === reported || denied?.has(key)) return [];
      const bytes = Buffer.from(key, 'hex');
      const packet = { protocol: bytes.readUInt8(bytes.length - 8), ...readSample(data) };
      const owner = findOwner(desired, packet, bytes);
      if (owner === undefined || isRefused(desired, owner, packet)) return [];
      return { ...owner, outcome: 'dropped', count: packets - reported, packet };
    });
  };
}
