import type { Registry } from 'prom-client';
import { registerFigures } from '../engines/metric-family.ts';
import type { Bytes } from '../measurements/contract.ts';
import type { Path, UplinkHealth } from './contract.ts';

export interface PathFigures {
  paths(): readonly Path[];
  /** Of this host. */
  uplinks(): readonly UplinkHealth[];
  /** On the line since the agent's start, by uplink. */
  bytes(): ReadonlyMap<string, Bytes>;
  /** Since the agent's start. */
  switches(): Iterable<{ readonly peerId: string; readonly change: string; readonly count: number }>;
  nameOf(peerId: string): string;
}

/** Null has no series. */
type Figure<Of> = readonly [suffix: string, help: string, read: (of: Of) => number | boolean | null];

const statesOf = (subject: 'path' | 'uplink'): readonly Figure<Pick<Path, 'state'>>[] => [
  [
    'up',
    `1 while the ${subject} is up, 0 while it is down.`,
    ({ state }) => (state === 'unknown' ? null : state !== 'down'),
  ],
  [
    'carrying',
    `1 while traffic may use the ${subject}; 0 while it is down or is an idle standby.`,
    ({ state }) => state === 'carrying',
  ],
];

const OF_PATHS: readonly Figure<Path>[] = [
  ...statesOf('path'),
  ['rtt_seconds', 'RTT of the path.', ({ rttMs }) => rttMs && rttMs / 1_000],
  [
    'sent_bytes_total',
    'Bytes sent on the path, excluding IP, TCP, and UDP headers.',
    (path) => path.sentBytes,
  ],
  [
    'received_bytes_total',
    'Bytes received on the path, excluding IP, TCP, and UDP headers.',
    (path) => path.receivedBytes,
  ],
];

/** A host whose peers have no uplinks has no series. An end without uplinks has an empty label. */
export function registerPathMetrics(registry: Registry, figures: PathFigures): void {
  for (const [suffix, help, read] of OF_PATHS)
    registerFigures(registry, {
      name: `arctic_path_${suffix}`,
      help,
      labelNames: ['peer', 'name', 'uplink', 'peer_uplink'],
      read(give) {
        for (const path of figures.paths()) {
          const [value, peer] = [read(path), path.peerId];
          const ends = { uplink: path.uplink ?? '', peer_uplink: path.peer_uplink ?? '' };
          if (value !== null) give({ peer, name: figures.nameOf(peer), ...ends }, Number(value));
        }
      },
    });
  registerFigures(registry, {
    name: 'arctic_path_switches_total',
    help: 'Path changes for a peer, by type: path_failed, path_restored, standby_began, or standby_ended.',
    labelNames: ['peer', 'name', 'change'],
    read(give) {
      for (const { peerId: peer, change, count } of figures.switches())
        give({ peer, name: figures.nameOf(peer), change }, count);
    },
  });
  for (const [suffix, help, read] of statesOf('uplink'))
    registerFigures(registry, {
      name: `arctic_uplink_${suffix}`,
      help,
      labelNames: ['uplink', 'standby'],
      read(give) {
        for (const one of figures.uplinks())
          if (read(one) !== null) give({ uplink: one.name, standby: String(one.standby) }, Number(read(one)));
      },
    });
  for (const direction of ['sent', 'received'] as const)
    registerFigures(registry, {
      name: `arctic_uplink_${direction}_bytes_total`,
      help: `Bytes that the agent ${direction} on the uplink, including all headers and overhead.`,
      labelNames: ['uplink'],
      read(give) {
        for (const { name } of figures.uplinks())
          give({ uplink: name }, figures.bytes().get(name)?.[direction] ?? 0);
      },
    });
}
