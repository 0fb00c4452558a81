/** Counters of the threads and facts of the engine, as the rest of Arctic reads them. */
import type { TunnelAead, TunnelPeerStats } from './contract.ts';
import { AEGIS_128L, AES_256_GCM, CHACHA20_POLY1305 } from './snapshot.ts';
import { type PeerTotals, sumOf } from './totals.ts';

const AEADS: Readonly<Record<number, TunnelAead>> = {
  [AES_256_GCM]: 'AES-256-GCM',
  [CHACHA20_POLY1305]: 'ChaCha20-Poly1305',
  [AEGIS_128L]: 'AEGIS-128L',
};

/** What the engine knows of a peer beside its counters. */
export interface PeerFacts {
  readonly peerId: string;
  readonly device: string;
  /** Monotonic, ms; undefined before a handshake. */
  readonly since: number | undefined;
  readonly epoch: number | null;
  /** Of the three of snapshot.ts. */
  readonly aead: number;
  readonly endpoint: { readonly address: string; readonly port: number } | undefined;
  readonly listenPort?: number | undefined;
  readonly heardAt: number | undefined;
  readonly rttMs?: number | undefined;
  readonly quality?: TunnelPeerStats['quality'];
  readonly phase: TunnelPeerStats['phase'];
  readonly isTooNarrow?: boolean;
  readonly paths?: TunnelPeerStats['paths'];
  readonly mtu: number;
}

export function statsOf(facts: PeerFacts, totals: PeerTotals | undefined, now: number): TunnelPeerStats {
  const { since, epoch, aead, heardAt, endpoint, paths } = facts;
  return {
    peerId: facts.peerId,
    device: facts.device,
    handshakeAgeMs: since === undefined ? null : now - since,
    epoch,
    aead: AEADS[aead] ?? 'AES-256-GCM',
    endpoint:
      endpoint === undefined
        ? null
        : `${endpoint.address.includes(':') ? `[${endpoint.address}]` : endpoint.address}:${endpoint.port}`,
    listenPort: facts.listenPort,
    heardAgoMs: heardAt === undefined ? null : now - heardAt,
    rttMs: facts.rttMs,
    ...(facts.quality && { quality: facts.quality }),
    phase: facts.phase,
    ...(facts.isTooNarrow && { isTooNarrow: true }),
    ...(paths && { paths }),
    mtu: facts.mtu,
    sent: {
      packets: sumOf(totals, 'sentPackets'),
      bytes: totals?.sentBytes ?? 0,
      datagrams: sumOf(totals, 'sentDatagrams'),
      wireBytes: sumOf(totals, 'sentWireBytes'),
    },
    received: {
      packets: totals?.receivedPackets ?? 0,
      bytes: totals?.receivedBytes ?? 0,
      datagrams: sumOf(totals, 'receivedDatagrams'),
      wireBytes: sumOf(totals, 'receivedWireBytes'),
    },
    lost: totals?.lost ?? 0,
    ...(totals &&
      sumOf(totals, 'receivedDatagrams') > 0 && {
        loads: {
          out: { sent: totals.loadsOut, lost: totals.lostOut, repaired: totals.repairedOut },
          in: { sent: totals.loadsIn, lost: totals.lostIn, repaired: totals.repairedIn },
          parityBytes: totals.parityBytes,
        },
      }),
    dropped: {
      unready: totals?.droppedUnready ?? 0,
      socket: totals?.droppedSocket ?? 0,
      limit: totals?.droppedLimit ?? 0,
      line: totals?.droppedLine ?? 0,
    },
    refused: {
      replayed: totals?.replayed ?? 0,
      forged: totals?.forged ?? 0,
      malformed: totals?.malformed ?? 0,
      source: totals?.refused ?? 0,
      congested: totals?.congested ?? 0,
      undelivered: totals?.undelivered ?? 0,
    },
  };
}
