import type { Registry } from 'prom-client';
import { registerFigures } from '../metric-family.ts';
import type { KcpStats } from './stats.ts';

/** What is shown of each peer that should be reached over KCP. */
const FIGURES: readonly (readonly [suffix: string, help: string, read: (stats: KcpStats) => number])[] = [
  ['up', '1 while the peer responds over KCP, otherwise 0.', ({ state }) => (state === 'up' ? 1 : 0)],
  ['flows', 'Connections currently carried over KCP.', ({ flows }) => flows],
  ['rtt_seconds', 'RTT to the peer over KCP.', ({ roundTripMs }) => roundTripMs / 1_000],
  ['loss_ratio', 'Fraction of KCP datagrams lost, in the worse direction.', ({ loss }) => loss ?? 0],
  [
    'bandwidth_bits',
    'Measured KCP bandwidth to the peer, in bits per second.',
    ({ bandwidthBits }) => bandwidthBits,
  ],
  [
    'parity_datagrams',
    'FEC datagrams currently sent with each group of 20 KCP datagrams.',
    ({ parity }) => parity,
  ],
  ['sent_datagrams_total', 'KCP datagrams sent to the peer.', ({ sentDatagrams }) => sentDatagrams],
  ['sent_bytes_total', 'Bytes of KCP datagrams sent to the peer.', ({ sentBytes }) => sentBytes],
  [
    'received_datagrams_total',
    'KCP datagrams received from the peer.',
    ({ receivedDatagrams }) => receivedDatagrams,
  ],
  [
    'received_bytes_total',
    'Bytes of KCP datagrams received from the peer.',
    ({ receivedBytes }) => receivedBytes,
  ],
  [
    'missing_datagrams_total',
    'KCP datagrams sent to the peer that did not arrive.',
    ({ missing }) => missing,
  ],
  ['recovered_datagrams_total', 'Lost KCP datagrams that FEC recovered.', ({ recovered }) => recovered],
  ['repeated_segments_total', 'KCP segments retransmitted to the peer.', ({ repeated }) => repeated],
];

/** Adds the counters of KCP to a registry; they are read when somebody asks. */
export function registerKcpMetrics(
  registry: Registry,
  engine: { stats(): { readonly kcp: Readonly<Record<string, KcpStats>> } },
): void {
  for (const [suffix, help, read] of FIGURES) {
    registerFigures(registry, {
      name: `arctic_kcp_${suffix}`,
      help,
      labelNames: ['peer'],
      read(give) {
        for (const [peer, stats] of Object.entries(engine.stats().kcp)) give({ peer }, read(stats));
      },
    });
  }
}
