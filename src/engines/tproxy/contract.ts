import type {
  EnginePath,
  EngineRoutes,
  PathReport,
  Phase,
  Treatment,
  TunnelLink,
  UsageRow,
} from '../contract.ts';
import type { Carriage, TransportSetting } from '../kcp/carriage.ts';
import type { KcpStats } from '../kcp/stats.ts';
import type { Line } from '../line/contract.ts';
import type { ChangedPeers } from '../peer-changes.ts';

/**
 * The TCP engine as the rest of Arctic sees it. What crosses this boundary is configuration in and counters out; bytes never do.
 */
export interface TproxyService extends Treatment {
  readonly serviceId: string;
  /** Only on a direct path: the connection whose counters, flows and resets include this service. */
  readonly countsFor?: string;
  readonly name: string;
  /**
   * fwmark of captured connections (entry). The engine reads it from the accepted socket, which has it only with
   * net.ipv4.tcp_fwmark_accept=1, and answers to the client carry it from SYN-ACK on; so the firewall's input chain
   * must change bits 20-23 of it to a kind that policy routing does not deliver locally, or the answers would loop
   * to `lo`. The engine ignores those bits.
   */
  readonly mark: number;
  /** The other end. */
  readonly peerId: string;
  /** Entry only: the service's other exits. Links to them stay warm, and flows through them outlive a change of `peerId`. */
  readonly standbyPeerIds?: readonly string[];
  readonly transport: TransportSetting;
  /** The exit dials from the client's address. */
  readonly fullyTransparent: boolean;
  /** Entry only: the tunnel carries the connections that the relay cannot take. */
  readonly spills?: true;
  /** Exit only: this host's forward chain decides on each connection. */
  readonly filtered?: true;
  /** This host's forward chain hands TCP to a program, so its connections take the tunnel where they can. */
  readonly inspected?: true;
  /** It does so only for clients in these networks, and refuses the others. */
  readonly keptSources?: readonly string[];
  /** Entry only. */
  readonly masquerades?: readonly Masquerade[];
  /** Bits a second in each direction; 0 is unlimited. */
  readonly limitBitsPerSecond: number;
}

/** The exit sees the clients in this network with another address. */
export interface Masquerade {
  readonly cidr: string;
  readonly address: string;
}

export interface TproxyExit extends TproxyService {
  /** A dial is allowed when destination (and client source, where given) lie in one of these. */
  readonly allowed: EngineRoutes;
}

export interface TproxyPeer {
  readonly peerId: string;
  /** `host` and `port` of the peer's carrier listener (TPROXY_PORT). */
  readonly host: string;
  readonly port: number;
  /** Its API's port, which takes links while `port` cannot be reached. */
  readonly apiPort?: number;
  /** A way for UDP was opened through the NATs. TCP may never pass, so nothing waits for it. */
  readonly isPunched?: true;
  /** Absent while neither host has uplinks. They replace `host`. */
  readonly paths?: readonly EnginePath[];
}

/**
 * The way of traffic that leaves a service at a hub. The hub dials the destination itself, unless the way is `carried` or `refused`.
 * `kept`: the route also covers the hub's own networks. `bypassed`: the service's exit is unreachable.
 */
export type Onward =
  | { readonly way: 'delivered' }
  | { readonly way: 'carried'; readonly serviceId: string; readonly mark: number }
  | { readonly way: 'leads_back' | 'kept' | 'bypassed' | 'refused'; readonly serviceId: string };

/** The services that enter at a host that is also an exit. */
export interface TproxyHub {
  readonly digest: string;
  /** Only a dial that matches one of these needs a decision. */
  readonly routes: EngineRoutes;
  /** The services past which this hub now dials the servers itself. */
  readonly bypassed?: ReadonlySet<string>;
  /** `peerId` has sent the traffic. The addresses are in hex. */
  onward(
    peerId: string,
    client: string,
    destination: string,
    traffic: { readonly protocol: number; readonly port?: number | undefined },
  ): Onward;
}

/** The first and the last address of each range, in hex. They are sorted and apart, and those of IPv4 come first. */
export type AddressRanges = readonly (readonly [string, string])[];

/** The access rules that can match TCP. The first one that matches decides. */
export interface TproxyAccess {
  readonly digest: string;
  readonly rules: readonly {
    /** `takeDenials` counts its connections under this number. */
    readonly counter: number;
    readonly denies: boolean;
    /** Its ports, as `EngineRoute` has them. */
    readonly choice: string;
    readonly sources: AddressRanges;
    readonly origins: readonly string[];
    readonly destinations: AddressRanges;
  }[];
  readonly listed: AddressRanges;
  /** This host has an empty id. */
  readonly senders: readonly {
    readonly peerId: string;
    readonly site?: string | undefined;
    readonly limitedTo?: AddressRanges | undefined;
  }[];
}

export interface TproxyConfig {
  readonly access?: TproxyAccess;
  readonly hub?: TproxyHub;
  /** The new connections of peers wait, because the tunnel's rules cannot judge them yet. */
  readonly settling?: true;
  readonly entries: readonly TproxyService[];
  readonly exits: readonly TproxyExit[];
  readonly peers: readonly TproxyPeer[];
}

export interface FlowsToReset {
  readonly serviceId: string;
  /** Empty: all flows of the service. */
  readonly chosen: EngineRoutes;
  /** A flow is spared if it is younger than this and matches `allowed`. */
  readonly sparedMs: number;
  readonly allowed: EngineRoutes;
}

/** The rule of this host's firewall that keeps a client from a port of this host; undefined if the port is open to it. */
export type OwnServices = (
  dial: Pick<FlowView, 'client' | 'destination'> & { readonly entryAddress: string | undefined },
) => Promise<
  | {
      readonly verdict: 'drop' | 'refuse' | 'prohibit' | 'unknown';
      readonly chain: string;
      readonly rule: string;
    }
  | undefined
>;

/** Dials of a service that timed out, with no answer from any destination since. */
export interface DialTimeouts {
  readonly count: number;
  /** Of the last one. */
  readonly destination: string;
  readonly agoMs: number;
  readonly transparent: boolean;
  readonly keepsSource?: true;
}

/** The last client that an exit refused, because its address is not in `keptSources`. */
export interface ForeignSource {
  readonly address: string;
  readonly agoMs: number;
}

/** The last connection of a service that was refused because it went in a circle. */
export interface Loop {
  /** `swapped` and `translated`: the exit's own dial came back. `hubs`: a ring of services. `reported`: by the exit's word. */
  readonly kind: string;
  readonly destination: string;
  readonly agoMs: number;
}

/** Dials that found no route to destinations that should have one, with no answer from any destination since. */
export type LostDials = Pick<DialTimeouts, 'count' | 'destination' | 'agoMs'>;

/** Carried connections of a service that could not be opened, or were reset. */
export interface Failures {
  readonly serviceId: string;
  readonly side: 'entry' | 'exit';
  readonly count: number;
  readonly firstAgoMs: number;
  readonly lastAgoMs: number;
  /** Of the last one. */
  readonly flow: { readonly source: string; readonly destination: string; readonly port: number };
  readonly reason: string;
  /** These are dials, and no destination has answered since. */
  readonly isUnanswered: boolean;
}

/** Keys of pairs, from the handshake. Secrets stay in memory. */
export interface CarrierKeys {
  /** Newest session with the peer; undefined before a handshake. */
  current(peerId: string): CarrierSession | undefined;
  /** By the id a carrier names in its first bytes; previous sessions stay until they are retired. */
  byId(sessionId: string): CarrierSession | undefined;
  /**
   * Called when another session is the newest with a peer: links are dialed under it from then on. The peer may have started
   * again and know no other, long before the one before is retired here.
   */
  onCurrent(listener: (peerId: string) => void): () => void;
  /**
   * Called when a session is retired: no new flows under it. When its peer was removed all carriers with the peer must die within
   * a second, also those under sessions that were retired before.
   */
  onRetired(listener: (sessionId: string, reason: 'renewed' | 'removed', peerId: string) => void): () => void;
}

export interface CarrierSession {
  /** 16 bytes, hex. Public. */
  readonly sessionId: string;
  readonly peerId: string;
  /** 32 bytes for carriers only (HKDF-SHA256 of the pair secret, label `arctic v1 carrier`). */
  readonly key: Uint8Array;
  /** True when this host initiated the handshake: gives each direction its own key. */
  readonly initiator: boolean;
}

export interface FlowCounters {
  readonly connections: number;
  readonly active: number;
  /** Read from the local connection: from the client at the entry, from the destination at the exit. */
  readonly bytesIn: number;
  /** Written to the local connection. */
  readonly bytesOut: number;
  /** Turned away by a rule or a limit. */
  readonly refused: number;
  /**
   * Accepted, but no connection to the destination came about. At the entry: no link could be had, or it or the exit ended the flow
   * before that; not when the client left while the exit was connecting.
   */
  readonly failed: number;
}

export const NO_FLOWS: FlowCounters = {
  connections: 0,
  active: 0,
  bytesIn: 0,
  bytesOut: 0,
  refused: 0,
  failed: 0,
};

/** Upper bounds of the buckets of open latency, seconds; one more bucket is beyond. `kOpenBounds` of the native relay. */
export const OPEN_BOUNDS = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5,
] as const;

/** Further counters, for the side of a service that this host runs. */
export interface FlowDetail {
  /** On a link that had carried a flow before. */
  readonly reused: number;
  /** Ended because nothing moved for the idle time. */
  readonly timedOut: number;
  /** How often and how long the bandwidth limit held a flow. */
  readonly limiterWaits: number;
  readonly limiterWaitMs: number;
  /** Until the destination was connected. By bucket, not cumulative; one more than OPEN_BOUNDS. */
  readonly opened: readonly number[];
  readonly openMs: number;
  /** Dials that timed out since a destination last answered. */
  readonly unanswered: number;
  /** Flows that have lost their link and wait for another now. */
  readonly suspended: number;
  /** How often a flow has continued on another link. */
  readonly resumed: number;
  /** Flows that were reset in place of that: the wait was over, the far side had lost them, or their data was not retained. */
  readonly notResumed: number;
  /** Flows that were reset for lack of a link, whether they could have resumed or not. */
  readonly broken: number;
}

/** The client of a connection that this exit has dialed, as the entry states it. */
export interface ServiceClient {
  /** Empty if the relay cannot tell which flow has the connection. */
  readonly serviceId: string;
  readonly address: string;
  /** The number of hubs that the flow has passed. */
  readonly hubs: number;
}

/** One flow as it is now. */
export interface FlowView {
  readonly serviceId: string;
  readonly side: 'entry' | 'exit';
  readonly client: { readonly address: string; readonly port: number };
  readonly destination: { readonly address: string; readonly port: number };
  /** Without a link, without its destination, or with one direction ended. */
  readonly state: 'waiting' | 'connecting' | 'open' | 'closing';
  readonly ageMs: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
  /** Null until the destination is connected. */
  readonly openMs: number | null;
  readonly reused: boolean;
  readonly limiterWaits: number;
  readonly limiterWaitMs: number;
  /** How long the flow has been `waiting` since it lost its link; null for any other flow. */
  readonly suspendedMs: number | null;
  /** How often it has continued on another link. */
  readonly resumes: number;
  /** Whether it would outlive its link now, as far as this host knows. */
  readonly resumable: boolean;
  /** Sent, and kept until the peer acknowledges them. */
  readonly retainedBytes: number;
  /**
   * Of the link under it, in this host's sending direction, since the link was made; over KCP of the association that all
   * flows to that peer share. Null without one.
   */
  readonly path: {
    readonly transport: 'tcp' | 'kcp';
    readonly rttMs: number;
    readonly leastRttMs: number;
    readonly bytesSent: number;
    readonly bytesRetransmitted: number;
    readonly retransmissions: number;
    /** Share of what is sent that does not arrive: over TCP what was sent again, over KCP as the peer reports it, smoothed. Null before that. */
    readonly loss: number | null;
    /** Null over KCP, which has its own. */
    readonly congestionControl: string | null;
  } | null;
}

export interface TproxyStats {
  readonly congestionControl: string;
  /** For each thread: the time that it has not spent waiting, and the flows that it carries now. */
  readonly threads: readonly { readonly busyMs: number; readonly flows: number }[];
  readonly services: Readonly<
    Record<
      string,
      {
        readonly entry: FlowCounters & { readonly detail?: FlowDetail };
        readonly exit: FlowCounters & { readonly detail?: FlowDetail };
        /** The last connection that a limit turned away: which (null for any limit of the exit), and how long ago. */
        readonly full?: { readonly limit: string | null; readonly agoMs: number };
        /** The last connection that took the tunnel, because a relay was near its limit. */
        readonly crowded?: { readonly agoMs: number };
        readonly timeouts?: DialTimeouts;
        readonly loop?: Loop;
        readonly lostDials?: LostDials;
        readonly foreignSource?: ForeignSource;
        /** The address of the first other host that connected through it. */
        readonly firstClient?: string;
      }
    >
  >;
  readonly carriers: Readonly<
    Record<
      string,
      {
        readonly idle: number;
        readonly leased: number;
        readonly dialed: number;
        readonly accepted: number;
        readonly reused: number;
        readonly failed: number;
        /** Of the failed links, those for which either host had no room. */
        readonly turnedAway: number;
        /** This entry cannot dial the peer, which dials the links instead. */
        readonly calledBack?: boolean;
        /** The open links at the API's port of either host. Absent: none. */
        readonly apiLinks?: number;
        readonly phase?: Phase;
        /** Since the peer's last authenticated frame over TCP or KCP, ms. Absent: never. */
        readonly heardAgo?: number;
        /** This side's sending, sampled: seconds behind. */
        readonly path?: {
          readonly rttMs: number;
          readonly leastRttMs: number;
          readonly bytesSent: number;
          readonly bytesRetransmitted: number;
        };
      }
    >
  >;
  /** Peers of services with transport `kcp` or `auto` from here. */
  readonly kcp: Readonly<Record<string, KcpStats>>;
  /** By peer. */
  readonly lines: Readonly<Record<string, Line>>;
  /** The paths of peers that are configured with `paths`. The fields above sum them, or show the one that carries most. */
  readonly paths: readonly (PathReport & { readonly line: Line })[];
  /** Memory for the data that resumed flows send again, and how often a flow had to drop some for lack of it. */
  readonly retained: { readonly bytes: number; readonly budget: number; readonly overflows: number };
  /** What belongs to no service: connections nobody redirected, carriers without a session, flows no rule allows. */
  readonly refused: { readonly connections: number; readonly carriers: number; readonly flows: number };
}

/** Of a relay that does not run. */
export const NO_STATS: TproxyStats = {
  congestionControl: 'unknown',
  threads: [],
  services: {},
  carriers: {},
  kcp: {},
  lines: {},
  paths: [],
  retained: { bytes: 0, budget: 0, overflows: 0 },
  refused: { connections: 0, carriers: 0, flows: 0 },
};

/** A flow between the two agents of a service, for a line test. Its owner closes `fd`, a local socket. */
export interface TestFlow {
  readonly fd: number;
  readonly peerId: string;
  readonly serviceId: string;
}

export interface LinkListeners {
  tunnelLink(link: TunnelLink): void;
  /** `usesApiPort` may have changed. */
  switched(): void;
}

export interface TproxyEngine {
  /**
   * Opens the transparent listeners (entry) and the carrier listener (exit). `parcel` is the descriptor that `handOver` gave the
   * agent before. The engine empties and closes it, and then takes no link before `adopt`. An unreadable parcel's flows are reset.
   */
  start(parcel?: number): Promise<void>;
  /** Continues the flows of the parcel whose services are configured now, and resets the others. Without a parcel it does nothing. */
  adopt(): void;
  /** Drains for at most `graceMs`, then resets what is left. */
  stop(graceMs?: number): Promise<void>;
  /**
   * Stops, and puts the resumable flows into a parcel: a local socket that holds their connections and data, the carrier listeners,
   * and no key. It drains only beside peers that do not resume flows.
   * Answers its descriptor, or undefined if no flow is left. Closing the last copy resets the flows at both ends.
   */
  handOver(graceMs?: number): Promise<number | undefined>;
  /** Replaces the configuration at once; established flows of services that remain go on. */
  configure(config: TproxyConfig): void;
  /** What is configured now, for comparison by the reconciler. */
  configured(): TproxyConfig;
  /** Resets these flows in whichever state they are. Those of a parcel count only after `adopt`. */
  resetFlows(flows: FlowsToReset): void;
  stats(): TproxyStats;
  /** For polls. It lacks the notices of the services, and those that the relay does not run. Later calls update its records in place. */
  counters(): TproxyStats;
  /** A peer changes with its counters, those of its services, its transport, and the configuration. */
  followChanges(): ChangedPeers;
  /** The payload since the last call. After a stop it still gives the last bytes. */
  takeUsage(): readonly UsageRow[];
  /** The connections that each access rule has denied since the last call. */
  takeDenials(): readonly Denials[];
  /** The service no longer routes their destination, so no answer will ever clear them. */
  forgetFailedDials(serviceId: string): void;
  /** The failures since the last call. Call it every second: some count only once they have lasted. */
  takeFailures(): readonly Failures[];
  /** The largest flows of a service, or of all, 1,000 at most; empty when the relay does not answer within 2 s. */
  flows(serviceId?: string): Promise<readonly FlowView[]>;
  /** Over what flows that enter here travel now; undefined for a service that does not. */
  carriage(serviceId: string, exit?: string): Carriage | undefined;
  /** Whether this entry gets its links to the peer by callbacks. */
  callsBack(peerId: string): boolean;
  /** Whether links with the peer are at the API's port of either host. */
  usesApiPort(peerId: string): boolean;
  /** Peers that should be reached over KCP and answer over TCP only, and the UDP port they were asked on. */
  silentOverKcp(): readonly { readonly peerId: string; readonly port: number }[];
  /** The rates that show a throttle on UDP between this entry and the peer, as a clause. */
  throttle(peerId: string): string | undefined;
  /** Opens a flow to the agent of the exit in use; undefined for a service that does not enter here. Throws SystemCallError. */
  openTestFlow(serviceId: string): TestFlow | undefined;
  /** Sets the one receiver of the flows that entries open so. Without one they are closed. */
  onTestFlow(receive: (flow: TestFlow) => void): void;
  /** Takes a copy of a connection to the API's port as a link. `head` has been read from it. */
  acceptLink(fd: number, head: Uint8Array): void;
  /** Undefined unless this exit has dialed the accepted connection `fd`, and has not reset it yet. In doubt, a client without a service. */
  clientOf(fd: number): ServiceClient | undefined;
  /** Sets the one receiver of the addresses from which peers have made such links. */
  onProved(receive: (address: string) => void): void;
  /** Dials a link for the tunnel, if this host's dials on that path work. */
  dialTunnelLink(peerId: string, path: number): void;
  /** The descriptor of a peer's tunnel device, for trial SYNs. Call it without one before the descriptor is closed. */
  setTunnelDevice(peerId: string, fd?: number): void;
  /** The packet queue in which trial SYNs end. */
  readonly trialQueue: number;
  /** Sets the one set of listeners. Without them the tunnel's links are closed. */
  onLinks(listeners: LinkListeners): void;
  /** Port of the local transparent listener that the firewall names in `tproxy to`. */
  readonly listenPort: number;
  /** Whether the engine serves the packet queue with the number `listenPort`, in which captured SYNs wait. */
  readonly holdsSyns: boolean;
}

/** Equal connections that one access rule has denied. Those of a scan are counted without their server. */
export interface Denials {
  readonly counter: number;
  readonly source: string;
  readonly server?: { readonly address: string; readonly port: number };
  connections: number;
}
