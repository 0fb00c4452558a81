import type { Actor, AnyNewEvent } from '../../../events/envelope.ts';
import type { Cut, Log } from '../../../events/log/contract.ts';
import type { Witness } from '../../../events/proof/witness.ts';
import type { LicenseDocumentView, Views } from '../../../projections/views.ts';
import type { Copies } from '../../audit/copies.ts';
import type { AdmissionTerms, RoutedNetwork } from '../../commands/contract.ts';
import type { StandbyResult } from '../../engines/contract.ts';
import type { DataPlane } from '../../engines/reach/contract.ts';
import type { Identity, Verify } from '../../identity/contract.ts';
import type { answerHybrid, offerHybrid } from '../../identity/hybrid.ts';
import type { Ephemeral, PairKeys } from '../../identity/key-schedule.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Clock, Random } from '../../vocabulary/clock.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import type { InventoryItem } from '../../vocabulary/inventory.ts';
import type { Meetings, OwnReport } from '../contract.ts';
import type { TransportFault } from '../failures.ts';
import type { HeldSockets } from '../held/contract.ts';
import type { Sessions } from '../sessions.ts';
import type { Channel } from './channel-contract.ts';

/**
 * What the machine is given. It opens no socket, reads no clock and draws no random number but through these, so the same code
 * runs in the agent and, thousands of times faster than time, in the simulator.
 */
export interface MachineDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly identity: Identity;
  readonly verify: Verify;
  readonly log: GossipLog;
  readonly views: Views;
  readonly transport: Transport;
  /** Connections that peers hold for each other; without them every request needs a dial. */
  readonly held?: HeldSockets;
  /** Runs a job that stores events; by default at once. No timer, answer or request may reach the machine during a job. */
  readonly write?: (job: Work) => void;
  /** How far this host has signed, kept beside the log; without it a restored copy of the log is only noticed by its peers. */
  readonly mark?: HistoryMark;
  /**
   * Starts the agent again, after this tick, with a log that lacks these events. Returns the directory for the present log.
   * @throws ArcticError when the log cannot be replaced
   */
  readonly rewind?: (cut: Cut) => string;
  /** Set by the machine itself: see `OpenRewinds.locksOut`. */
  readonly locksOut?: (peer: PeerId) => boolean;
  /** Takes the events of a flapping peer out of those that are about to be appended. */
  readonly damp?: (events: readonly AnyNewEvent[]) => readonly AnyNewEvent[];
  /** Makes and judges checkpoints; without it none are exchanged. */
  readonly witness?: Witness;
  /** Without it no record is copied. */
  readonly copies?: Copies & {
    /** Appends the events that this host has recorded outside its log, so that the next page has them. */
    flush(): void;
  };
  /** Tries the data planes' ports; without it they are named at most. */
  readonly dataPlane?: DataPlane;
  /** The IP address of each uplink of a peer that this host may dial. */
  readonly uplinkHosts?: (peer: PeerId) => readonly { readonly ip: string; readonly standby: boolean }[];
  /** Reads this host's routing tables. */
  readonly routedNetworks?: () => Promise<readonly RoutedNetwork[]>;
  /** The sites that this gateway cannot reach. Undefined unless the asker is its partner. */
  readonly missedSites?: (asker: PeerId) => readonly string[] | undefined;
  readonly ownReport?: () => OwnReport | undefined;
  readonly meetings?: () => Meetings | undefined;
  /** Heartbeats carry the results of standby probes in both directions. */
  readonly standbys?: {
    resultsFor(peer: PeerId): readonly StandbyResult[];
    receive(peer: PeerId, results: readonly StandbyResult[]): void;
  };
  /** A sighting of this host, or the `dialed_at` of a peer, may have changed. */
  readonly pathsChanged?: () => void;
  /** Other sessions and sealing than the real ones, in simulations of so many peers that a million key agreements would only heat. */
  readonly security?: {
    readonly sessions: Sessions;
    readonly channel: Channel;
    readonly agreement?: Agreement;
  };
  /** How this host presents itself; `address` and `endpoints` are those other peers can reach. */
  readonly profile: () => Profile;
  /** Whether the profile's address outranks the one at which a newcomer reaches this host. */
  readonly keepsAddress?: () => boolean;
  /** True when a trust root signed the document. Expiry is not its affair. */
  readonly verifyLicense: (license: LicenseDocumentView) => boolean;
  /** The pure decision: `peer.admitted` for the candidate, or the refusal (node cap over the union, another customer). */
  readonly admit: (
    candidate: AdmissionCandidate,
    context: JoinContext,
  ) => readonly AnyNewEvent[] | ArcticError;
  /** Digest of this host's projections, shown to peers; null while it is not known. */
  readonly projectionDigest: () => string | null;
  readonly report: Report;
}

/** What is kept beside the database, so that an older copy of it is recognised. */
export interface Mark {
  /** Number of `config` events this host has signed. */
  readonly seq: number;
  /** The other members at that time. The same array as before: nothing about them changed. */
  readonly peers: readonly { readonly id: PeerId; readonly address: string }[];
}

export interface HistoryMark {
  read(): Mark | undefined;
  /** Never throws. */
  write(mark: Mark): void;
}

/** How two hosts come to a secret and its keys: `identity/key-schedule.ts`, but in simulations. */
export interface Agreement {
  readonly createEphemeral: (seed: Uint8Array) => Ephemeral;
  readonly offerHybrid: typeof offerHybrid;
  readonly answerHybrid: typeof answerHybrid;
  readonly derivePairKeys: (shared: Uint8Array, transcript: Uint8Array) => PairKeys;
}

/** The part of the log that gossip uses. */
export type GossipLog = Pick<
  Log,
  | 'origin'
  | 'head'
  | 'append'
  | 'receiving'
  | 'versionVector'
  | 'range'
  | 'read'
  | 'recordedAt'
  | 'subscribe'
  | 'meta'
>;

export interface Profile {
  readonly name: string;
  readonly address: string;
  readonly endpoints: readonly string[];
  readonly version: string;
  /** SHA-256 fingerprint of the certificate of the API; undefined without TLS. */
  readonly certificate?: string | undefined;
}

/** A peer that has proved its identity and its license, asking to be a member. */
export interface AdmissionCandidate {
  readonly peer_id: PeerId;
  readonly public_key: string;
  readonly name: string | null;
  readonly address: string;
  readonly endpoints: readonly string[];
  readonly license: LicenseDocumentView;
  /** Members of the cluster it comes from, itself among them: the cap counts the union. */
  readonly members: readonly PeerId[];
  /** The peers known to be in its history, departed ones included. */
  readonly knownPeers: readonly PeerId[];
  /** An operator of this host asked for it; false: it came by itself. */
  readonly invited: boolean;
  /** It joins this host's cluster. False: this host joins the candidate's. */
  readonly isGuest: boolean;
  /** An operator has asked to keep its peers, services and credentials. */
  readonly merges: boolean;
  /** The contents of a guest's cluster. */
  readonly inventory?: readonly InventoryItem[] | undefined;
  /** The secret of the invitation that it presents. */
  readonly invitation: string | undefined;
  /** Its signature that it comes as a guest. */
  readonly consent?: string | undefined;
  /** Those of the operator who asked for it. */
  readonly terms?: AdmissionTerms | undefined;
  readonly version: string;
}

/** On whose behalf an admission is appended. */
export interface JoinContext {
  readonly actor: Actor;
  readonly correlationId: string;
  readonly reason?: string | undefined;
}

/** `peers add`. */
export interface JoinCommand {
  readonly address: string;
  readonly name: string | undefined;
  readonly context: JoinContext;
  /** The secret of an invitation that the agent at `address` issued. */
  readonly invitation?: string | undefined;
  /** Ends the join before any admission, and takes the other cluster's inventory, if it sends one. */
  readonly preview?: (items: readonly InventoryItem[] | undefined) => void;
  /** Digest of the inventory that the operator approved. */
  readonly approved?: string | undefined;
  readonly terms?: AdmissionTerms | undefined;
  /** The peers, services and credentials of both clusters stay. */
  readonly merge?: boolean | undefined;
}

export interface PostOptions {
  /** Tried in order until one takes the connection. */
  readonly endpoints: readonly string[];
  readonly path: string;
  readonly contentType: string;
  readonly body: Uint8Array;
  /** Gives the body for the endpoint after one that timed out. The peer would refuse a repeated one. */
  readonly renew?: () => Uint8Array;
  /** Limit of each endpoint's try, ms. */
  readonly timeoutMs: number;
}

export type PostOutcome =
  | {
      readonly kind: 'answer';
      readonly status: number;
      readonly body: Uint8Array;
      readonly endpoint: string;
      /** Tells the uplink whether the peer has given this answer. True: it has not, and another uplink is worth a try at once. */
      readonly judge?: (isPeer: boolean) => boolean;
    }
  /** `isUnsent`: no connection opened, so the body has not left this host. */
  | { readonly kind: 'fault'; readonly fault: TransportFault; readonly isUnsent?: true };

/** The way to other agents. `done` is called exactly once, never before `post` returns. */
export interface Transport {
  post(options: PostOptions, done: (outcome: PostOutcome) => void): void;
  /** The tunnel has measured this round trip to the endpoint's host, ms. New connections to it get enough time. */
  noteRoundTrip?(endpoint: string, ms: number): void;
}

/** One line for the operator's log. Never a secret. */
export type Report = (
  level: 'debug' | 'info' | 'warn',
  message: string,
  fields?: Readonly<Record<string, string | number | boolean | null>>,
) => void;

export const SYSTEM: Actor = { kind: 'system', id: null, address: null };

/** Calls each callback exactly once, whichever way a flow ends. */
export const once = <A extends readonly unknown[]>(run: (...args: A) => void): ((...args: A) => void) => {
  let called = false;
  return (...args) => {
    if (called) return;
    called = true;
    run(...args);
  };
};

/** `reason` as `Machine.holdReason` gives it. */
export const cannotChange = (reason: string) =>
  new ArcticError('UNAVAILABLE', `Nothing can be changed on this host now: ${reason}.`);
