import type { Addressed, SortedClass } from '../../projections/desired/contract.ts';

/** The methods of pino that engines and reconcilers call. */
export type LineLogger = Record<'debug' | 'info' | 'warn' | 'error', (fields: object, text: string) => void>;

export interface EngineRoute extends Addressed {
  readonly service_id: string;
  /** Of a narrowed route, in hex, as src/native/base/route_choice.h reads it. */
  readonly engine_choice?: string;
  /** Orders the routes with equal addresses. */
  readonly priority?: number;
}

/** Immutable classes in order of evaluation. Of routes with equal addresses the first that takes a packet counts. */
export type EngineRoutes = readonly Omit<SortedClass<EngineRoute>, 'sum'>[];

/** How both engines treat the traffic of a service, in both directions. */
export interface Treatment {
  /** Its class on a saturated path (src/native/line/claims.h). Absent: normal. */
  readonly trafficClass?: 'high' | 'low';
  /** Its payload never takes a standby path. */
  readonly avoidsStandby?: true;
}

/** `Class` of src/native/line/claims.h. */
export const CLASS_NUMBER = { normal: 0, high: 1, low: 2 } as const;

/** Payload that an engine has carried (src/native/base/usage.h). Several rows may name the same account or client. */
export type UsageRow<Id = string> = readonly [
  serviceId: Id,
  peerId: Id,
  side: 'entry' | 'exit',
  sent: number,
  received: number,
  /** Null: the exact sum of all clients. */
  client: string | null,
  /**
   * Of such a sum at an entry. Each flow is `CLIENT SERVER PROTOCOL PORT BYTES,` with the addresses in hex. `?,` stands for the
   * flows that the engine had no room for.
   */
  flows?: string,
];

/** The state of one transport on the path to a peer (src/native/path/state.h). */
export type Phase = 'probing' | 'up' | 'suspect' | 'down';
export const isFailing = (phase: Phase | undefined): boolean => phase === 'suspect' || phase === 'down';

/** One way to a peer. Either end may open it, so it also works if only one of them can be dialed. */
export interface EnginePath {
  /** `pathNumber` of src/vocabulary/net/uplinks.ts, with this host's uplink first. */
  readonly number: number;
  /** SO_MARK that sends a packet through this host's uplink. */
  readonly mark: number;
  /** The peer's IP address on this path, where its usual ports apply. Absent: only the peer can open the path. */
  readonly ip?: string;
  /** One of its uplinks is metered: it carries traffic only while no other path works. */
  readonly standby: boolean;
  /** Of a standby: the paths to all peers that use its metered line. They share one budget for probes. Absent: 1. */
  readonly sharers?: number;
}

/** An authenticated TCP connection that the relay has made for the tunnel. Its receiver owns `fd`. */
export interface TunnelLink {
  readonly fd: number;
  readonly peerId: string;
  /** Of its path. */
  readonly number: number;
  readonly isDialer: boolean;
  /** The initiator of the session has dialed it. */
  readonly isOfInitiator: boolean;
}

/** The last failure that an engine has seen on a path. */
export type PathCause =
  /** Packets leave, and nothing returns. */
  | 'silent'
  /** This host's kernel has no route or source address for it. */
  | 'no_route'
  /** This host's own firewall drops the packets. */
  | 'filtered'
  /** The packets wait in the queue of this host's interface. */
  | 'stalled'
  /** A reset or an ICMP error answers. */
  | 'refused'
  /** Something answers that does not hold the peer's key, such as a portal. */
  | 'foreign'
  /** Small packets pass, and not even the least full size does. */
  | 'size';

/** A judge's evidence on one transport of one path. Ages are in ms. */
export interface PathEvidence {
  /** Since the last authenticated datagram or frame of the peer. Null: never. */
  readonly heardAgo?: number | null;
  /** While the phase is `suspect` or `down`: since the first try that has failed, and the last cause. */
  readonly failingFor?: number;
  readonly cause?: PathCause;
  /** Since the last try that has failed. Absent: the tries are continuous. */
  readonly triedAgo?: number;
  /** The longest IP packet that passes, if that is less than the route's MTU. */
  readonly narrowedTo?: number;
}

/** One transport on one path, as an engine sees it now. */
export interface PathReport extends PathEvidence {
  readonly peerId: string;
  readonly number: number;
  readonly transport: 'tcp' | 'kcp' | 'tunnel';
  readonly phase: Phase;
  /** The engine may put traffic on it now. False for a standby that is not needed. */
  readonly carries: boolean;
  readonly rttMs: number | null;
  /** Of the tunnel: its datagrams take a TCP link in place of UDP. */
  readonly isOverLink?: true;
  /** The IP address from which the peer was last heard on it. Behind NAT nothing else tells whose bytes those are. */
  readonly remoteIp?: string;
  /** Totals since the engine's start, without IP, TCP and UDP headers. */
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

/** A `PathReport` on a standby at rest, as it travels to the peer. */
export type StandbyResult = [
  number: number,
  transport: string,
  phase: Phase,
  heardAgo: number | null,
  failingFor: number | null,
  triedAgo: number | null,
  passesOnlySmallPackets: boolean,
];

/** The key of a path in the atlas of lines and in the engines' statistics (`NameOf` of src/native/path/number.h). */
export const pathKey = (peerId: string, number: number): string =>
  number === 0 ? peerId : `${peerId}/${number.toString(16).padStart(2, '0')}`;
