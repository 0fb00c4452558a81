import type { Fault } from '../desired-state/contract.ts';
import type { Meetings, Offer } from '../gossip/contract.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { SiteWay } from '../vocabulary/direct-paths.ts';
import type { DataEndpoint } from '../vocabulary/net/data-ports.ts';
import type { Candidate } from './candidates.ts';
import type { Quality } from './comparison.ts';

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Gossip, the engines and the reconcilers, as the direct paths need them. */
export interface Planes {
  /** `quality` is undefined unless the tunnel is up, and `at` also while it takes a TCP link. */
  tunnelTo(peer: PeerId): {
    readonly quality: Quality | undefined;
    readonly at: Address | undefined;
    readonly heardAgoMs: number;
    readonly gaps: number;
  };
  /** KCP or TCP is up. */
  carriesTcp(peer: PeerId): boolean;
  /** The connection of a link leads past this exit. */
  isAvoided(peer: PeerId): boolean;
  /** The path has an open TCP connection of either site. */
  hasFlows(peer: PeerId): Promise<boolean>;
  /** The tunnel has a device and keys for the peer. */
  canKnock(peer: PeerId): boolean;
  knock(peer: PeerId, to: Candidate): void;
  echo(peer: PeerId): void;
  /** Resolves once the rules and the engines match the desired state. */
  applied(): Promise<unknown>;
  ownOffer(): Omit<Offer, 'is_answer'>;
  offer(peer: PeerId, hub: PeerId, offer: Offer): void;
  shakeHands(peer: PeerId, hub: PeerId): void;
  sessionWith(peer: PeerId): string | undefined;
  recordedAt(peer: PeerId): DataEndpoint | undefined;
}

export interface DirectPaths extends Pick<Meetings, 'introduced' | 'holds'> {
  start(): void;
  stop(): void;
  /** Holds the paths of the last run again, so that their connections can resume. Call it before the first pass. */
  resume(peers: readonly PeerId[]): void;
  held(): readonly PeerId[];
  /** This host's clients have traffic with that branch, on any way. */
  noteTraffic(site: string): void;
  /** The engines have carried payload to or from the peer. */
  noteCarried(peer: string): void;
  /** A tunnel has become suspect. */
  hurry(): void;
  /** Where the relay reaches the peer. Undefined unless a meeting has found that. */
  relayAt(peer: PeerId): Address | undefined;
  /** For a link, whose connections choose their exit themselves. */
  whyWorse(peer: PeerId): Fault | undefined;
  ways(): readonly SiteWay[];
}
