import type { EventData } from '../../events/catalogue.ts';
import type { Actor } from '../../events/envelope.ts';
import type { AdmissionTerms, RoutedNetwork } from '../commands/contract.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { InventoryItem } from '../vocabulary/inventory.ts';
import type { DataEndpoint, DataPort } from '../vocabulary/net/data-ports.ts';
import type { PeerReason, PeerReasonCode } from '../vocabulary/reasons/peer.ts';
import type { Offer, Request, Seen } from './messages.ts';

/** The author of an operator's request, and the reason that it gives. */
interface Author {
  readonly actor: Actor;
  readonly correlationId: string;
  readonly reason?: string | undefined;
}

/** What the API, the agent and the engines see of the peer-to-peer side. */
export interface Gossip {
  start(): Promise<void>;
  stop(): Promise<void>;
  /**
   * Handshakes with the agent at `host:port` and admits it. Up to three tries; failures are ArcticErrors with the sentences of the
   * troubleshooting page (`handshake failed: connection refused`...).
   */
  addPeer(
    address: string,
    name: string | undefined,
    context: Author,
    options?: {
      readonly invitation?: string | undefined;
      readonly approved?: string | undefined;
      readonly terms?: AdmissionTerms;
      readonly merge?: boolean | undefined;
    },
  ): Promise<PeerId>;
  /** The same handshake and the same failures, but neither side admits the other. */
  previewPeer(address: string, context: Author, invitation?: string, merge?: boolean): Promise<MergePreview>;
  /** The private routes of this host or of a member. Undefined if the member does not answer. */
  routedNetworksOf(peer: PeerId): Promise<readonly RoutedNetwork[] | undefined>;
  /** The sites that the other gateway of this site cannot reach. Undefined if it does not answer in time. */
  missedSitesOf(partner: PeerId, timeoutMs: number): Promise<readonly string[] | undefined>;
  /** Sets this host's answer to that question. Undefined refuses the asker. */
  serveMissedSites(source: (asker: PeerId) => readonly string[] | undefined): void;
  /** Sets the source of this host's report on itself. */
  serveReport(source: OwnReport): void;
  /** Tells the full members that this host's report has changed. */
  announceReport(): void;
  /** The reports that this host has of these members. See `HostReports.refresh`. */
  reportsOf(peers: readonly PeerId[], maxAgeMs: number): Promise<ReadonlyMap<PeerId, HeldReport | undefined>>;
  /** The member whose log this host waits for, while it is joining. */
  joiningThrough(): PeerId | undefined;
  /** Keeps an address of a member for this host alone, and tries it. Gives the reason if the member has not proved its key there. */
  hint(peer: PeerId, address: string): Promise<string | undefined>;
  /**
   * Lets a restored or joining host accept changes without hearing from a member. False: it was not waiting.
   * @throws ArcticError while a member holds newer events of this host, or has not been tried yet
   */
  resume(context: Author): boolean;
  /**
   * Ends a fork of this host's own history.
   * @throws ArcticError when a full member has published the fork
   */
  rewind(command: RewindCommand, context: Author): Rewound;
  /** The changes that `rewind` would drop, and the same refusals. */
  planRewind(command: RewindCommand): RewindPlan;
  ownFork(): OwnFork | undefined;
  /** Whether an unfinished rewind is about to remove, limit or revoke this peer or credential again. */
  locksOut(id: string): boolean;
  /** One round with everybody, now: handshakes that are due, digests, pulls. Resolves when done or after `timeoutMs`. */
  sync(timeoutMs?: number): Promise<void>;
  /** Has the witnesses cosign this host's history now. Resolves when they have answered, or after `timeoutMs`. */
  witness(timeoutMs: number): Promise<void>;
  /** Brings this host's copy of a member's record up to date. Resolves when it is or cannot be, or after `timeoutMs`. */
  copy(peer: PeerId, timeoutMs: number): Promise<void>;
  clones(): CloneReport;
  /** What this host observes of a peer. */
  observed(peer: PeerId): PeerObservation;
  /** The way for a request to the peer's API. Tries the peer for a few seconds if none is known. */
  findWay(peer: PeerId): Promise<Way>;
  /** What of a message to this path, beginning with these bytes, is worth reading: the rest need not enter memory. */
  allowance(path: string, head: Uint8Array): MessageAllowance;
  /** Answers a peer's HTTP request (`/v1/peer/*`). Never throws for bad input: gives a status and a body. */
  handle(request: PeerRequest): Promise<PeerResponse>;
  /** Tells the peers we go, before `stop`. */
  leave(): Promise<void>;
}

/** A service that enters at a host: its ID, its round trip in ms, and its payload in bits a second. */
export type Rate = [service: string, rttMs: number | null, bitsPerSecond: number];

export interface OwnReport {
  /** The version of the report. Undefined while this host is in no cluster. */
  announced(): { readonly status: string; readonly rates: Rate[] } | undefined;
  /** The part that this member may know, as JSON. */
  textFor(asker: PeerId): string;
}

export interface HeldReport {
  /** The same object while the version stays. */
  readonly report: { readonly version: string; readonly text: string };
  readonly rates: readonly Rate[];
}

export interface RewindCommand {
  /** `host`: the agent starts again without its own version. `members`: they drop theirs. */
  readonly who: 'host' | 'members';
  /** Make the dropped removals, limits and revocations again. */
  readonly repeat: boolean;
  /** The digest of the plan that the operator has seen. */
  readonly approved?: string | undefined;
}

export interface RewindPlan {
  /** The number of the first event that is dropped; null without a fork. */
  readonly from_seq: number | null;
  readonly changes: readonly EventData['history.change_dropped'][];
  /** The names of the hosts that hold the other history, and of those that have not sent all of it. */
  readonly holders: readonly string[];
  readonly incomplete: readonly string[];
  readonly digest: string;
}

/** A second history of this host that no full member has published. */
export interface OwnFork {
  readonly seq: number;
  /** The names of the hosts that hold it. */
  readonly holders: readonly string[];
  /** False while no member holds it. */
  readonly refusesChanges: boolean;
}

export interface Rewound extends RewindPlan {
  /** The directory that gets the present log; null when this host drops nothing. */
  readonly aside: string | null;
}

export interface MergePreview {
  readonly brings: readonly InventoryItem[];
  /** Given to `addPeer` as `approved`, it fails the join if that cluster has changed. */
  readonly digest: string;
}

/** Other agents that run with this peer's key. */
export interface CloneReport {
  /** `host:port` of the original, if this host is the clone. */
  readonly original: string | undefined;
  /** IP address of a running clone, if this host is the original. */
  readonly clone: string | undefined;
}

export type Way =
  /** The peer has proved its identity at this endpoint. */
  | { readonly by: 'direct'; readonly endpoint: string }
  /** These URLs need the connector of held/connections.ts. */
  | { readonly by: 'held' | 'member'; readonly endpoints: readonly string[] }
  /** Gossip does not run, so only the recorded endpoints are known. */
  | { readonly by: 'address' }
  | { readonly by: 'none'; readonly fault: string; readonly code?: PeerReasonCode };

export interface PeerObservation {
  readonly state: 'pending' | 'active' | 'unreachable';
  readonly last_seen_at: string | null;
  readonly reason: string | null;
  readonly reason_code?: PeerReasonCode | undefined;
  readonly closed_ports: readonly ClosedPort[];
  /** Config events we hold that the peer, by its last digest, did not. */
  readonly lag: number;
  readonly log_head: number | null;
  readonly projection_digest: string | null;
  readonly clock_skew_ms: number | null;
  /** When this host will take changes of the peer that are dated in its future, RFC 3339; null when none wait. */
  readonly changes_held_until: string | null;
  /** SHA-256 fingerprint of the certificate of its API, by its own sealed word; null without TLS, or before a handshake. */
  readonly certificate: string | null;
  /** The peer reports that it cannot store the events it receives. */
  readonly unwritable?: boolean;
  /** This host if it hears the peer, else the members that do. Null or absent: unknown. */
  readonly heard_by?: readonly PeerId[] | null;
  readonly stalled?: Stall;
  /** The peer reports a second history of its own. */
  readonly forked?: boolean;
  /** Former members of which the peer keeps counting other events than this host. */
  readonly disputes?: readonly PeerId[];
  /** Why the peer receives no changes, although it answers. */
  readonly cut_off?: PeerReason | undefined;
  /** How requests reach the peer's API. Null or absent: they do not. */
  readonly reached_by?: 'direct' | 'held' | 'member' | null;
  readonly has_session?: boolean;
  /** The members that pass them on. */
  readonly through?: readonly PeerId[];
  /** Another branch without a service with this host. Its outages are not recorded here. */
  readonly unrelated?: boolean;
  /** The URL at which the peer last answered a dial. */
  readonly proved_at?: string | undefined;
  /** Addresses of the peer that only this host knows. */
  readonly hints?: readonly string[];
  /** The hint at which a limited peer says that it dials this host. */
  readonly dials_at?: string | undefined;
  /** Where this host's carriers and tunnel dial the peer. */
  readonly dialed_at?: DataEndpoint | undefined;
}

/** Heartbeats pass between two hosts, but an event has not for so long. */
export interface Stall {
  readonly behind: 'peer' | 'local';
  readonly ms: number;
}

/** A port that the traffic between two hosts needs and that is closed in one direction. */
export interface ClosedPort extends DataPort {
  /** Out: of the peer, closed to this host. In: of this host, closed to the peer. */
  readonly direction: 'out' | 'in';
  /** The address that was tried. */
  readonly host: string;
}

/** A bound on what somebody who has not proved anything yet makes this host hold. */
export interface MessageAllowance {
  /** Bytes of the body to read; what is longer is cut off there and refused by `handle`. */
  readonly bytes: number;
  /** Messages of one session are counted together; undefined: those of one address are. */
  readonly session: string | undefined;
}

export interface PeerRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: Uint8Array;
  readonly remoteAddress: string;
  /** It came over a held connection, so `remoteAddress` is not the source of a dial. */
  readonly held?: boolean;
}

export interface PeerResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  /** The sender is a member, or has returned events that this host lacked. */
  readonly isProven?: boolean;
}

export type { Offer, Seen };
export type Introduction = Omit<Extract<Request, { kind: 'introduced' }>, 'kind'>;

/** The direct paths, as gossip needs them. */
export interface Meetings {
  /** At a hub. Undefined while the tunnel has not heard that branch over UDP. */
  seen(peer: PeerId): Seen | undefined;
  introduced(introduction: Introduction, hub: PeerId): void;
  /** A direct path needs the session with this peer. */
  holds(peer: PeerId): boolean;
}
