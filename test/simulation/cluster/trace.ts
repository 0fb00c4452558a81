/** Follows a client's first packet through the kernels and engines of the simulated hosts. */

import { findRoute } from '../../../projections/desired/find-route.ts';
import { hexOfAddress } from '../../../src/kernel/rt/cidr.ts';
import { MARK } from '../../../src/rules/state.ts';
import type { Fate, Site, Workload } from '../../cluster/contract.ts';
import { covers, type Packet, type Passage } from '../../fake-kernel/packets.ts';
import { type Host, LAN } from './contract.ts';

/** One service on the way. */
export interface Hop {
  readonly serviceId: string;
  readonly entry: Host;
  readonly exit: Host;
}

export interface Trace {
  readonly packet: Packet;
  readonly fate: Fate;
  readonly exit?: Site;
  readonly hops: readonly Hop[];
  /** By each kernel on the way. */
  readonly counted: readonly (readonly [Host, Passage['counted']])[];
}

const inHex = new Map<string, string>();
/** Each review asks for the same few addresses. */
const hexOf = (address: string) =>
  inHex.get(address) ?? inHex.set(address, hexOfAddress(address)).get(address);

export function traceOf(first: Host, { servers }: Workload, packet: Packet): Trace {
  const hops: Hop[] = [];
  const counted: Trace['counted'][number][] = [];
  const ends = [hexOf(packet.source), hexOf(packet.destination)] as const;
  const traffic = { protocol: packet.protocol === 'tcp' ? 6 : 17, port: packet.port };
  const serviceIn = (classes) => findRoute(classes, ...ends, traffic)?.service_id;
  const end = (fate: Fate, exit?: Site): Trace => ({ packet, fate, exit, hops, counted });
  /** A host that lacks the server sends the traffic to the internet. */
  const delivered = ({ site }: Host) => (servers.includes(site) ? end('carried', site) : end('direct'));

  function relayed(entry: Host, mark: number): Trace {
    const { relay } = entry.run;
    const service = relay.config().entries.find((one) => ((one.mark ^ mark) & MARK.numberMask) === 0);
    const paths = relay.peers.get(service?.peerId);
    const config = paths?.deliversFor(service) ? paths.far.run?.relay?.config() : undefined;
    const served = config?.exits.find(
      (one) => one.serviceId === service.serviceId && one.peerId === entry.peerId,
    );
    if (served === undefined || serviceIn(served.allowed) === undefined) return end('blocked');
    if (served.keptSources?.some((cidr) => covers(cidr, packet.source)) === false) return end('blocked');
    hops.push({ serviceId: service.serviceId, entry, exit: paths.far });
    const onward = config.hub?.onward(entry.peerId, ...ends, traffic);
    if (onward?.way === 'refused') return end('blocked');
    if (onward?.way === 'bypassed')
      counted.push([paths.far, paths.far.pass({ ...packet, arrival: '', mark: MARK.dial }).counted]);
    return onward?.way === 'carried' ? relayed(paths.far, onward.mark) : delivered(paths.far);
  }

  function tunneled(entry: Host, device: string): Trace {
    const peerOf = ({ run }: Host, is) => run?.tunnel?.engine.configured().peers.find(is);
    const peer = peerOf(entry, (one) => one.device === device);
    const paths = entry.run?.tunnel.peers.get(peer?.peerId);
    const back = paths?.delivers ? peerOf(paths.far, (one) => one.peerId === entry.peerId) : undefined;
    const serviceId = back && serviceIn(peer.policy.entries.classes);
    if (serviceId === undefined || serviceIn(back.policy.exits.classes) === undefined) return end('blocked');
    if (!paths.deliversFor(peer.treatments?.find((one) => one.serviceId === serviceId)))
      return end('blocked');
    hops.push({ serviceId, entry, exit: paths.far });
    return arrives(paths.far, back.device);
  }

  function arrives(host: Host, arrival: string): Trace {
    const sent = { ...packet, arrival, ...(arrival === LAN && { source: host.realOf(packet.source) }) };
    const passage = host.pass(sent);
    counted.push([host, passage.counted]);
    if (passage.end === 'dropped' || hops.length > 3) return end('blocked');
    const { source, destination } = { ...sent, ...passage.translated };
    const isDirect = passage.end === 'left' && host.wires.some(({ device }) => device === passage.device);
    const isLocal = passage.end === 'left' && passage.device === LAN;
    if (
      source !== (isDirect ? sent : packet).source ||
      destination !== (isLocal ? host.realOf(packet.destination) : packet.destination)
    )
      throw new Error(`${host.site} passes on ${JSON.stringify(sent)} from ${source} to ${destination}`);
    if (passage.end === 'captured') return relayed(host, passage.mark);
    if (isLocal) return delivered(host);
    return isDirect ? end('direct') : tunneled(host, passage.device);
  }

  return arrives(first, LAN);
}
