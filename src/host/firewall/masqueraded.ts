/**
 * Finds the networks that this host would masquerade on a routed VPN's interface, such as Docker's bridges. A rule that names the
 * uplink does not count. A captured connection meets no source NAT, so the rules are evaluated here. Pure.
 */
import { addressBits, highest, lowest, varying } from '../../kernel/rule-walk/bits.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { newPacket, type Packet } from '../../kernel/rule-walk/packet.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { endOf, sampleOf, TUNNEL } from './traffic.ts';

export interface AttachedNetwork {
  readonly cidr: string;
  readonly linkIndex: number;
}

function passesMasqueraded(host: Host, first: Packet): boolean {
  const { packet, refusals } = walk(host, ['prerouting', 'forward', 'postrouting'], first);
  return refusals.length === 0 && packet?.sourceTranslated === true;
}

/**
 * The rules must masquerade the network's first and last hosts and one between, towards each destination. No rule may refuse any
 * of their ports, because captured TCP would skip that rule. A rule that cannot be evaluated counts against the network.
 */
export function isMasqueraded(
  host: Host,
  network: AttachedNetwork,
  destinations: readonly string[],
): boolean {
  const bits = addressBits(network.cidr);
  const sources = [`${lowest(bits).slice(0, -2)}10`, sampleOf(bits), `${highest(bits).slice(0, -1)}0`];
  const arrival = host.links.find(({ index }) => index === network.linkIndex);
  const packets = destinations
    .map(addressBits)
    .filter(({ length }) => length === bits.length)
    .map((target) => ({ address: sampleOf(target), port: varying(2) }))
    .flatMap((destination) =>
      sources.flatMap((source) =>
        (['syn', 'udp'] as const).map((kind) =>
          newPacket({ kind, source: endOf(source), destination, arrival, departure: TUNNEL }),
        ),
      ),
    );
  return packets.length > 0 && packets.every((one) => passesMasqueraded(host, one));
}
