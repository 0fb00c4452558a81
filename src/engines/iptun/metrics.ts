import type { Registry } from 'prom-client';
import { registerFigures } from '../metric-family.ts';
import { oncePerTick } from '../once-per-tick.ts';
import type { TunnelEngine, TunnelPeerStats } from './contract.ts';

/** Of one peer's tunnel. What only ever grows ends in `_total`; null is left out. */
const PEERS: readonly (readonly [
  suffix: string,
  help: string,
  read: (peer: TunnelPeerStats) => number | null,
])[] = [
  [
    'handshake_age_seconds',
    'Age of the current tunnel session with the peer.',
    ({ handshakeAgeMs }) => (handshakeAgeMs === null ? null : handshakeAgeMs / 1_000),
  ],
  [
    'heard_ago_seconds',
    'Time since the tunnel last received an authenticated datagram from the peer.',
    ({ heardAgoMs }) => (heardAgoMs === null ? null : heardAgoMs / 1_000),
  ],
  ['mtu_bytes', "MTU of the tunnel's TUN device.", ({ mtu }) => mtu],
  ['sent_packets_total', 'Packets sent into the tunnel to the peer.', ({ sent }) => sent.packets],
  [
    'sent_bytes_total',
    'Bytes of the packets sent into the tunnel to the peer, before encapsulation.',
    ({ sent }) => sent.bytes,
  ],
  ['sent_datagrams_total', 'Encrypted tunnel datagrams sent to the peer.', ({ sent }) => sent.datagrams],
  [
    'sent_wire_bytes_total',
    'Bytes of the encrypted tunnel datagrams sent to the peer.',
    ({ sent }) => sent.wireBytes,
  ],
  [
    'received_packets_total',
    'Packets received through the tunnel from the peer.',
    ({ received }) => received.packets,
  ],
  [
    'received_bytes_total',
    'Bytes of the packets received through the tunnel from the peer, after decapsulation.',
    ({ received }) => received.bytes,
  ],
  [
    'received_datagrams_total',
    'Encrypted tunnel datagrams received from the peer.',
    ({ received }) => received.datagrams,
  ],
  [
    'received_wire_bytes_total',
    'Bytes of the encrypted tunnel datagrams received from the peer.',
    ({ received }) => received.wireBytes,
  ],
  ['lost_datagrams', 'Tunnel datagrams from the peer that did not arrive.', ({ lost }) => lost],
  [
    'repaired_datagrams_total',
    'Lost tunnel datagrams from the peer that FEC recovered.',
    ({ loads }) => loads?.in.repaired ?? null,
  ],
  [
    'sent_parity_bytes_total',
    'Bytes of FEC data sent through the tunnel to the peer, including IP headers.',
    ({ loads }) => loads?.parityBytes ?? null,
  ],
];

/** Why packets were not carried. */
const DROPPED: readonly (readonly [reason: string, read: (peer: TunnelPeerStats) => number])[] = [
  ['unready', ({ dropped }) => dropped.unready],
  ['socket', ({ dropped }) => dropped.socket],
  ['limit', ({ dropped }) => dropped.limit],
  ['line', ({ dropped }) => dropped.line],
  ['replayed', ({ refused }) => refused.replayed],
  ['forged', ({ refused }) => refused.forged],
  ['malformed', ({ refused }) => refused.malformed],
  ['source', ({ refused }) => refused.source],
  ['congested', ({ refused }) => refused.congested],
  ['undelivered', ({ refused }) => refused.undelivered],
];

/** Adds the tunnel's counters to a registry; they are read when somebody asks. */
export function registerTunnelMetrics(
  registry: Registry,
  engine: Pick<TunnelEngine, 'stats'>,
  peerName: (id: string) => string,
): void {
  const stats = oncePerTick(() => engine.stats());
  for (const [suffix, help, read] of PEERS)
    registerFigures(registry, {
      name: `arctic_tunnel_${suffix}`,
      help,
      labelNames: ['peer', 'name'],
      read(give) {
        for (const one of stats().peers) {
          const value = read(one);
          if (value !== null) give({ peer: one.peerId, name: peerName(one.peerId) }, value);
        }
      },
    });
  registerFigures(registry, {
    name: 'arctic_tunnel_aead',
    help: '1 for the cipher that encrypts tunnel datagrams to the peer.',
    labelNames: ['peer', 'name', 'aead'],
    read(give) {
      for (const { peerId, aead } of stats().peers) give({ peer: peerId, name: peerName(peerId), aead }, 1);
    },
  });
  registerFigures(registry, {
    name: 'arctic_tunnel_dropped_total',
    help: 'Tunnel packets dropped, by reason. The reasons unready, socket, limit, and `line` (the path is full) are outbound; the others are inbound.',
    labelNames: ['peer', 'name', 'reason'],
    read(give) {
      for (const one of stats().peers)
        for (const [reason, read] of DROPPED)
          give({ peer: one.peerId, name: peerName(one.peerId), reason }, read(one));
    },
  });
  registerFigures(registry, {
    name: 'arctic_tunnel_stray_datagrams_total',
    help: 'Tunnel datagrams that belong to no peer, by reason: wrong format (foreign), unknown key (unknown), or failed authentication (forged).',
    labelNames: ['reason'],
    read(give) {
      const { foreign, unknown, forged } = stats().refused;
      give({ reason: 'foreign' }, foreign);
      give({ reason: 'unknown' }, unknown);
      give({ reason: 'forged' }, forged);
    },
  });
}
