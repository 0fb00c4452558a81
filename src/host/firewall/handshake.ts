/** Follows a client's TCP handshake with a port of this host through the host's rules. Pure. */
import { addressBits, equals } from '../../kernel/rule-walk/bits.ts';
import type { Walk } from '../../kernel/rule-walk/chains.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { isLocal } from '../../kernel/rule-walk/loads.ts';
import { type Device, newPacket, type Packet } from '../../kernel/rule-walk/packet.ts';
import { type Hook, inTurn, PRIORITIES, walk } from '../../kernel/rule-walk/walk.ts';

const ARRIVING: readonly Hook[] = ['ingress', 'prerouting'];
const LEAVING: readonly Hook[] = ['postrouting', 'egress'];

/** `routed`: the SYN after prerouting. `inner`: the interface to the container that destination NAT has chosen. */
function complete(host: Host, syn: Packet, routed: Packet, inner?: Device): Walk {
  const { destination, translated } = routed;
  const onward: readonly Hook[] = inner ? ['forward', ...LEAVING] : ['input'];
  const back: readonly Hook[] = inner ? [...ARRIVING, 'forward', ...LEAVING] : ['output', ...LEAVING];
  const following = ({ connectionMark, changedSets }: Packet): Packet => ({
    ...syn,
    connectionMark,
    changedSets,
    translated,
  });
  const reply = {
    kind: 'syn-ack',
    role: 'reply',
    source: destination,
    destination: syn.source,
    arrival: inner,
    departure: syn.arrival,
    wayBack: 'arrival',
  } as const;
  const nat = { hook: 'prerouting', priority: PRIORITIES.destinationNat, to: { destination } } as const;
  return inTurn(routed, [
    (packet) => walk(host, onward, { ...packet, departure: inner }),
    (packet) => walk(host, back, { ...following(packet), ...reply, isStray: packet.tracking !== 'tracked' }),
    (packet) =>
      walk(
        host,
        [...ARRIVING, ...onward],
        {
          ...following(packet),
          kind: 'ack',
          role: 'later',
          departure: inner,
          isStray: packet.isStray || packet.tracking !== 'tracked',
        },
        translated ? [nat] : [],
      ),
  ]);
}

/** Whether destination NAT leads the exit's own dial to the same server as the client. */
function dialFollows(host: Host, syn: Packet, { destination }: Packet): boolean {
  const source = { ...syn.source, address: syn.destination.address };
  const departure = host.links.find(({ name }) => name === 'lo');
  const dialed = walk(
    host,
    ['output'],
    newPacket({ kind: 'syn', source, destination: syn.destination, departure }),
  ).packet?.destination;
  return (
    dialed?.port === destination.port &&
    (dialed.address === destination.address ||
      [dialed, destination].every(({ address }) => isLocal(host, address) === true))
  );
}

export function walkHandshake(host: Host, syn: Packet): Walk {
  function deliver(routed: Packet): Walk {
    const { translatedBy, destination } = routed;
    if (translatedBy === undefined) return complete(host, syn, routed);
    if (!dialFollows(host, syn, routed))
      return { packet: routed, refusals: [{ ...translatedBy, verdict: 'unknown', doubt: translatedBy }] };
    const local = isLocal(host, destination.address);
    const network = host.addresses.find(
      ({ cidr }) => equals(destination.address, addressBits(cidr)) === true,
    );
    const inner = host.links.find(({ index }) => index === network?.linkIndex) ?? 'unknown';
    const ways = [
      ...(local === false ? [] : [complete(host, syn, routed)]),
      ...(local === true ? [] : [complete(host, syn, routed, inner)]),
    ];
    return {
      packet: ways.find(({ packet }) => packet)?.packet,
      refusals: ways.flatMap(({ refusals }) => refusals),
    };
  }
  return inTurn(syn, [(packet) => walk(host, ARRIVING, packet), deliver]);
}
