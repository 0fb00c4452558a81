/** The packets that packets.py makes, and a seeded draw of them. */
import { join } from 'node:path';
import { ROOT } from '../../../ops/lab/lab.ts';

export const PACKETS = ['python3', '-S', join(ROOT, 'test/kernel/iptun/packets.py')] as const;

const KINDS = ['udp', 'udp', 'udp', 'syn', 'ack', 'request', 'reply', 'error', 'gre', 'esp'] as const;

export interface Packet {
  readonly kind: (typeof KINDS)[number];
  readonly source: string;
  readonly dest: string;
  readonly sourcePort: number;
  readonly port: number;
  readonly number?: number;
  /** The packet that an error is about. */
  readonly quote?: Packet;
  readonly isFragmented?: boolean;
}

/** Each host has an IPv4 and an IPv6 address. */
type Hosts = readonly (readonly [string, string])[];

export const turned = ({ kind, source, dest, sourcePort, port }: Packet): Packet => ({
  kind,
  source: dest,
  dest: source,
  sourcePort: port,
  port: sourcePort,
});

export const numbered = (packets: readonly Packet[], first: number): Packet[] =>
  packets.map((packet, at) => ({ ...packet, number: first + at }));

/** There are few ports, so that packets repeat the flows of earlier ones. An error quotes a datagram that its destination could have sent. */
export function drawPackets(fraction: () => number, count: number, sources: Hosts, dests: Hosts): Packet[] {
  const pick = <T>(list: readonly T[]) => list[Math.floor(fraction() * list.length)] as T;
  return Array.from({ length: count }, () => {
    const family = pick([0, 1] as const);
    const [sourcePort, port] = [pick([53, 5_060, 40_000]), pick([53, 5_060, 40_000])];
    const ends = { source: pick(sources)[family], dest: pick(dests)[family], sourcePort, port };
    const kind = pick(KINDS);
    const quote = { ...turned({ ...ends, kind: 'udp' }), dest: pick(sources)[family] };
    return { ...ends, kind, isFragmented: fraction() < 0.2, ...(kind === 'error' && { quote }) };
  });
}
