/**
 * The IP tunnel as the rest of Arctic sees it: configuration in, counters out. Packets pass in two native threads and never
 * enter JavaScript.
 */

import type {
  EnginePath,
  EngineRoutes,
  PathReport,
  Phase,
  Treatment,
  TunnelLink,
  UsageRow,
} from '../contract.ts';
import type { ChangedPeers } from '../peer-changes.ts';

export interface TunnelSide {
  /** The service that takes what no route names (one with an interface of its own), or null. */
  readonly fallback: string | null;
  readonly classes: EngineRoutes;
}

/** What may pass between this host and a peer. Nothing the peer sends widens it. */
export interface TunnelPolicy {
  /** Services whose source is this host. */
  readonly entries: TunnelSide;
  /** Services whose source is the peer. */
  readonly exits: TunnelSide;
}

export interface TunnelPeer {
  readonly peerId: string;
  /** Name of the TUN device, at most 15 characters. */
  readonly device: string;
  /** Where the peer listens; a host name has not resolved yet, and is ignored. Undefined while not known: the peer may still find us. */
  readonly endpoint: { readonly host: string; readonly port: number } | undefined;
  /** Absent while neither host has uplinks. They replace the host of `endpoint`. */
  readonly paths?: readonly EnginePath[];
  readonly policy: TunnelPolicy;
  /** Bits a second this host may send for a service; absent means unlimited. */
  readonly limits: readonly { readonly serviceId: string; readonly bitsPerSecond: number }[];
  /** Of the services that are not treated as usual. Absent: none. */
  readonly treatments?: readonly (Treatment & { readonly serviceId: string })[];
}

export interface TunnelConfig {
  readonly peers: readonly TunnelPeer[];
}

export interface TunnelKeys {
  readonly sessionId: string;
  /** 32 bytes each. */
  readonly send: Uint8Array;
  readonly receive: Uint8Array;
}

/** Keys of pairs, from the handshake. */
export interface TunnelKeySource {
  /** The session to send under; undefined before a handshake. */
  current(peerId: string): { readonly sessionId: string } | undefined;
  /** Keys of the current session for an epoch, 0 to 2^32 - 1. */
  tunnelKeys(peerId: string, epoch: number): TunnelKeys | undefined;
  /** Called when `current` has a new answer. */
  onCurrent(listener: (peerId: string) => void): () => void;
  /** Called when a session ends: its keys must die within a second. */
  onRetired(listener: (sessionId: string) => void): () => void;
}

export type TunnelAead = 'AES-256-GCM' | 'ChaCha20-Poly1305' | 'AEGIS-128L';

/** Of the datagrams with packets in one direction. `lost` includes the repaired ones. */
type LoadCounts = Readonly<Record<'sent' | 'lost' | 'repaired', number>>;

export interface TunnelPeerStats {
  readonly peerId: string;
  readonly device: string;
  /** Milliseconds since the session in use was first seen here; null before a handshake. */
  readonly handshakeAgeMs: number | null;
  /** Of the key in use. */
  readonly epoch: number | null;
  /** What is sent to the peer now. */
  readonly aead: TunnelAead;
  /** Where the peer was last heard from, or is expected; `address:port`. */
  readonly endpoint: string | null;
  /** The peer's `TUNNEL_PORT`. `endpoint` may have a NAT's port, or a temporary one. */
  readonly listenPort?: number | undefined;
  /** Milliseconds since an authenticated datagram came, to the engine's tick; null for never. */
  readonly heardAgoMs: number | null;
  /** Of the best path, with the queue that its last probe met. Undefined before the first answer. */
  readonly rttMs?: number | undefined;
  /** Of that path, without a passing queue: the median round trip, and the share of the latest echoes that were lost. */
  readonly quality?: { readonly rttMs: number; readonly loss: number } | undefined;
  readonly phase: Phase;
  /** Its best path passes only small packets. */
  readonly isTooNarrow?: true;
  /**
   * For a peer that is configured with `paths`, and path 0 as well while it has to carry. The other fields sum them, and
   * `endpoint` is that of the calls.
   */
  readonly paths?: readonly PathReport[];
  readonly mtu: number;
  readonly sent: {
    readonly packets: number;
    readonly bytes: number;
    readonly datagrams: number;
    readonly wireBytes: number;
  };
  readonly received: {
    readonly packets: number;
    readonly bytes: number;
    readonly datagrams: number;
    readonly wireBytes: number;
  };
  /** Datagrams the peer sent that did not come. */
  readonly lost: number;
  /** Only of a peer that has been heard. The parity is that which this host has sent, with its IP headers. */
  readonly loads?: { readonly out: LoadCounts; readonly in: LoadCounts; readonly parityBytes: number };
  readonly dropped: {
    /** No key or endpoint yet. */
    readonly unready: number;
    readonly socket: number;
    /** A flow's queue at the bandwidth limit was too long. */
    readonly limit: number;
    /** A bulk flow's queue at the line's rate was too long. */
    readonly line: number;
  };
  readonly refused: {
    readonly replayed: number;
    readonly forged: number;
    readonly malformed: number;
    /** Packets no service of the pair covers: a spoofed source. */
    readonly source: number;
    readonly congested: number;
    readonly undelivered: number;
  };
}

export interface TunnelStats {
  readonly port: number;
  readonly peers: readonly TunnelPeerStats[];
  /** Datagrams that belong to no peer. */
  readonly refused: { readonly foreign: number; readonly unknown: number; readonly forged: number };
}

/** A device as the engine holds it. */
export interface TunnelDevice {
  readonly name: string;
  readonly index: number;
  /** As the paths allow it now. */
  readonly mtu: number;
}

/** By peer: why its device could not be made. Such a peer carries no packets, and the others are not affected. */
export type DeviceFaults = ReadonlyMap<string, string>;

export interface TunnelEngine {
  /** Once for each engine. The UDP port is opened, and the threads start, with the first peer. */
  start(): Promise<void>;
  /** Ends the threads, wipes the keys and lets the devices go. */
  stop(): Promise<void>;
  /** Devices come and go; peers that remain keep their keys and counters. `keepsDevices`: the held devices are known to be sound. */
  configure(config: TunnelConfig, options?: { readonly keepsDevices: boolean }): Promise<DeviceFaults>;
  /** After a failed `configure`, this includes the part that took effect. */
  configured(): TunnelConfig;
  /** Devices the engine holds, by peer. */
  devices(): ReadonlyMap<string, TunnelDevice>;
  /** Names this host's exits. Only their tunnels can be down. */
  review(exits: ReadonlySet<string>): void;
  /** The pair has traffic of any protocol, so its tunnel is probed at the full pace. */
  noteTraffic(peerId: string): void;
  /** Sends an echo now, so that `quality` and `phase` follow a change sooner. */
  echo(peerId: string): void;
  /** Sends one small sealed datagram, which opens this host's NAT. The tunnel moves to the address if the peer answers there. */
  knock(peerId: string, address: string, port: number): void;
  /** Sets the maker of the links for paths without UDP. `switched`: `isOverLink` may have changed. */
  onLinks(links: { dial(peerId: string, path: number): void; switched(): void }): void;
  /** Each listener is called when the tunnel to a peer becomes suspect. */
  onDoubt(listener: () => void): void;
  /** The listener gets the descriptor of each new device, and none just before that is closed. */
  onDevice(listener: (peerId: string, fd?: number) => void): void;
  /** The calls to the peer take a TCP link in place of UDP. */
  isOverLink(peerId: string): boolean;
  /** Uses the link, or closes it. */
  attachLink(link: TunnelLink): void;
  readonly port: number;
  stats(): TunnelStats;
  /** As of the last call of `stats`, or of a reader of the changes. Undefined for a peer without a tunnel. */
  statsOf(peerId: string): TunnelPeerStats | undefined;
  /** A peer changes with its statistics, and when it comes or goes. */
  followChanges(): ChangedPeers;
  /** Sends a small datagram as a call does, which the peer counts and drops. False until the peer has been heard. */
  sendFiller(peerId: string): boolean;
  /** The source has opened this flow. With services in both directions, that decides the flow's service. Addresses are in hex. */
  noteOpener(
    peerId: string,
    flow: {
      readonly protocol: number;
      readonly source: string;
      readonly sourcePort?: number | undefined;
      readonly destination: string;
      readonly port?: number | undefined;
    },
  ): void;
  /** The payload since the last call. After a stop it still gives the last bytes. */
  takeUsage(): readonly UsageRow[];
}
