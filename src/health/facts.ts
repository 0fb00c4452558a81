import type { EventData } from '../../events/catalogue.ts';
import type { Fallback } from '../../events/text/fallback-text.ts';
import type {
  DialTimeouts,
  ForeignSource,
  Loop,
  LostDials,
  TproxyStats,
} from '../engines/tproxy/contract.ts';
import type { CloneReport, ClosedPort, OwnFork, Stall } from '../gossip/contract.ts';
import type { LockedSysctl } from '../kernel/contract.ts';
import type { StorageFault } from '../measurements/contract.ts';
import type { UplinkHealth } from '../paths/contract.ts';
import type { Direction } from '../vocabulary/closed-gateway.ts';
import type { Deviation } from '../vocabulary/deviation.ts';
import type { Scheme } from '../vocabulary/net/endpoint.ts';
import type { PeerReasonCode } from '../vocabulary/reasons/peer.ts';
import type { Step } from '../vocabulary/remedy.ts';
import type { Fault, Verdict } from '../vocabulary/verdict.ts';

/**
 * What the conditions are judged by. Every group may be absent: the agent does not look at an operator's files, and a
 * doctor without the agent knows nothing of peers. A condition whose facts are absent is not judged, neither well nor ill.
 */
export interface Facts {
  /** Milliseconds since the epoch. */
  readonly now: number;
  readonly host?: HostFacts;
  readonly kernel?: KernelFacts;
  readonly lockedSysctls?: readonly LockedSysctl[];
  readonly bypassedRules?: readonly SkippedRule[];
  readonly internetExit?: InternetFacts;
  readonly closedLans?: readonly ClosedLan[];
  /** Rules that add flows to a flowtable. */
  readonly offloadingRules?: readonly Omit<PortRule, 'ports'>[];
  /** Destination NAT in prerouting that the dials of this exit miss. */
  readonly missedTranslations?: readonly BypassedRule[];
  readonly ownPorts?: OwnPortFacts;
  readonly placement?: PlacementFacts;
  readonly waysBack?: readonly WayBackFacts[];
  /** Only the agent can tell. */
  readonly routeGaps?: RouteGaps;
  readonly siteFacts?: SiteFacts;
  /** Null unless this host is one of two gateways with a shared address. */
  readonly pair?: PairFacts | null;
  readonly ports?: readonly PortFacts[];
  readonly settings?: SettingsFacts;
  readonly agent?: AgentFacts;
  /** Null: there is none. */
  readonly license?: LicenseFacts | null;
  /** Null: there is none. */
  readonly untrustedLicense?: UntrustedLicenseFacts | null;
  readonly trust?: TrustFacts;
  readonly membership?: MembershipFacts;
  readonly formerMembers?: FormerMemberFacts;
  /** The local events that this host has lost. */
  readonly losses?: readonly EventData['log.lost'][];
  readonly roles?: RoleFacts;
  readonly ownRole?: OwnRole;
  /** Whether `arctic backup` has run for this peer on this host. Only doctor can tell. */
  readonly hasBackup?: boolean;
  /** The faults of hubs that carry the traffic of this host's services on. Only doctor asks them. */
  readonly hubFaults?: readonly {
    readonly id: string;
    readonly name: string;
    readonly fault: Fault;
    /** The hub cannot reach another site. */
    readonly isOfFarSite?: boolean;
  }[];
  readonly access?: AccessFacts;
  readonly guard?: GuardFacts;
  readonly clones?: CloneReport;
  readonly ownAddress?: OwnAddressFacts;
  readonly peers?: readonly PeerFacts[];
  readonly reconcilers?: readonly ReconcilerFacts[];
  readonly drift?: readonly DriftFacts[];
  readonly services?: readonly ServiceFacts[];
  /** Only the agent can tell. */
  readonly deviations?: readonly DeviationFacts[];
  /** Of this host and its peers. Only the agent can tell. */
  readonly uplinks?: readonly UplinkFacts[];
  readonly retained?: TproxyStats['retained'];
  /** Null: they are stored. */
  readonly measurementFault?: StorageFault | null;
  readonly database?: DatabaseFacts;
  readonly api?: ApiFacts;
  readonly lock?: LockFacts | null;
  readonly install?: InstallFacts;
  /** `fault` says why the installed program cannot run an agent. */
  readonly program?: { readonly fault: string | undefined; readonly repair: Step };
  /** The Node.js that runs the installed program. `isBundled`: it came with a package of Arctic. */
  readonly node?: { readonly version: string; readonly isBundled: boolean };
}

export interface UplinkFacts extends UplinkHealth {
  readonly peerId: string;
  readonly peer: string;
  readonly isLocal: boolean;
}

export interface HostFacts {
  readonly platform: string;
  /** `6.1.0-18-amd64`. */
  readonly kernelRelease: string;
  /** CAP_NET_ADMIN is effective in the process that looks. */
  readonly netAdmin: boolean;
  /** Where the data directory is, or will be. */
  readonly dataDir: string;
  /** A container engine runs the agent, not systemd. */
  readonly isInContainer?: boolean;
  /** The data directory ends with its container. */
  readonly isDataEphemeral?: boolean;
  /** The kernel's clock is kept by NTP; undefined when nobody here can tell. */
  readonly clockSynchronised: boolean | undefined;
  /** Free for the agent on that file system, bytes; undefined when it cannot be asked. */
  readonly freeBytes: number | undefined;
  /** Connections that the kernel tracks, and how many it can; undefined where it tracks none. */
  readonly tracked: { readonly count: number; readonly limit: number } | undefined;
}

/** The branches that reach the internet through this host, and the chains that drop their traffic. */
export interface InternetFacts {
  readonly sites: readonly string[];
  readonly obstacles: readonly FirewallObstacle[];
}

export interface KernelFacts {
  readonly nftables: boolean;
  readonly tproxy: boolean;
  readonly macvlan: boolean;
  /** CONFIG_NF_TABLES_ARP. */
  readonly arpTables: boolean;
  readonly tun: boolean;
  readonly bbr: boolean;
  readonly ipv6: boolean;
  /** NFT_TABLE_F_OWNER. */
  readonly ownerFlag: boolean;
  /** Without CONFIG_NF_CONNTRACK_LABELS. */
  readonly lacksLabels?: true;
  /** Without CONFIG_NFT_SOCKET, or CONFIG_NFT_FIB_INET. */
  readonly lacksSocket?: true;
  readonly lacksFib?: true;
  /** Tables of the old xtables (iptables-legacy) in use: `ip mangle`. */
  readonly xtables: readonly string[];
  /** Interface that service interfaces are made on; undefined when there is none. */
  readonly parentInterface: string | undefined;
  /** Rules of the host's own firewall that keep peers from the agent's ports. */
  readonly closedInputs: readonly PortRule[];
  /** Chains of the host's own firewall that refuse what they do not know, and know nothing of what the agent carries. */
  readonly obstacles: readonly FirewallObstacle[];
  /** The obstacles pass no client in these directions. */
  readonly closed?: readonly Direction[];
  /** The agent records a closed firewall as one outage. `doctor` lists each obstacle with its own remedy. */
  readonly joinsObstacles?: true;
}

interface FirewallChain {
  readonly table: string;
  readonly chain: string;
  /** The command that shows it. */
  readonly listing: string;
}

export interface PortRule extends FirewallChain {
  /** Such as `rule 2 of the chain input in table inet filter`. */
  readonly rule: string;
  /** Such as `TCP 22`. */
  readonly ports: readonly string[];
  /** It opens the agent's ports. Only for ufw and firewalld. */
  readonly command?: string;
}

/** About the addresses of this host that routes cover. */
export interface OwnPortFacts {
  /** Rules that the exit cannot evaluate, so that it keeps the ports closed. */
  readonly undecided: readonly PortRule[];
  /** Rules that close the ports on the uplink, but not on the tunnel. */
  readonly tunnelled: readonly PortRule[];
  /** Addresses of which firewalld accepts every port. */
  readonly unguarded: readonly string[];
}

/** A rule that carried TCP does not meet. */
export interface BypassedRule extends FirewallChain {
  /** In its chain, from 1; null for the chain's policy. */
  readonly position: number | null;
  /** Such as `to 10.0.0.0/8`. */
  readonly routes: readonly string[];
}

/** A forward rule that may refuse connections under `--forward-rules apply`. */
export interface SkippedRule extends BypassedRule {
  /** Such as `some TCP from guest0 to other sites`. */
  readonly ways: readonly string[];
}

export type FirewallProgram = 'ufw' | 'firewalld' | 'Docker';

export interface FirewallObstacle {
  /** The program that manages the chain. The steps are then in its terms, and last. */
  readonly program?: FirewallProgram;
  /** The cause is a reverse path check. */
  readonly reversePath?: true;
  readonly table: string;
  readonly chain: string;
  readonly refuses: 'captured connections' | 'traffic of tunnels' | 'replies to carried traffic';
  /** They let that traffic pass. */
  readonly steps: readonly Step[];
}

/** An interface with networks of this site, which the firewall keeps from the other sites. */
export interface ClosedLan {
  readonly device: string;
  readonly networks: readonly string[];
  /** They open it. */
  readonly steps: readonly Step[];
}

/** This host's own route to a network or an address. */
export interface Way {
  readonly network: string;
  /** The address that stands for the network. */
  readonly address: string;
  /** Undefined without a route. */
  readonly device: string | undefined;
  readonly gateway: string | undefined;
  /** Of the device, if it is a bridge. */
  readonly bridgePorts: readonly string[];
  readonly isPrivate?: boolean;
  /** A probe was sent this way, and came back. */
  readonly loops: boolean;
}

export interface Site {
  /** The attached networks, without those of containers. */
  readonly networks: readonly { readonly device: string; readonly address: string; readonly cidr: string }[];
  readonly ways: readonly Way[];
  /** The interfaces that have a default route in any table, apart from the LANs that this host routes. */
  readonly defaultDevices?: readonly string[];
  /** `rp_filter` drops IPv4 packets from a source without a route. */
  readonly checksSources: boolean;
}

export interface PlacedService {
  readonly id: string;
  readonly name: string;
  readonly side: 'entry' | 'exit';
  /** To the networks at its other end. */
  readonly ways: readonly Way[];
  /** Another host has made a connection through it. Only an entry can tell. */
  readonly hasClient: boolean | undefined;
  /** ISC dhcrelay on this host forwards to this server behind the service. */
  readonly dhcrelayServer?: string | undefined;
}

export interface PlacementFacts {
  /** The parent interface. */
  readonly device: string | undefined;
  /** The peers that do not answer. */
  readonly peers: readonly { readonly name: string; readonly way: Way }[];
  readonly services: readonly PlacedService[];
}

export interface PortFacts {
  readonly port: number;
  readonly protocol: 'tcp' | 'udp';
  /** The setting that chooses it. */
  readonly setting: string;
  readonly use: string;
  readonly holder: 'nobody' | 'arctic' | 'other';
  /** Name and pid of another program, when it may be seen. */
  readonly program: string | undefined;
}

export interface SettingsFacts {
  /** The first setting that is not usable, in words. */
  readonly fault: string | undefined;
  /** Where the settings of the unit come from. */
  readonly file: string;
}

export interface AgentFacts {
  readonly url: string;
  /** Undefined when it answers; else why not. */
  readonly silence: string | undefined;
  /** Its answer, if it does not accept the credential of the command line. */
  readonly refusal?: string | undefined;
  readonly caughtUp?: boolean;
  readonly position?: number;
  readonly bootstrapped?: boolean;
  readonly clusterId?: string;
  /** Where other peers reach it. */
  readonly address?: string;
  readonly version?: string;
  /** Version of the program that looks. */
  readonly cliVersion?: string;
}

export interface LicenseFacts {
  readonly licenseId: string;
  readonly state: string;
  readonly expiresAt: string;
  readonly maxNodes: number;
  readonly maxServices: number;
  readonly nodes: number;
  readonly services: number;
}

/** One issued after the license in force that does not count on this host. */
export interface UntrustedLicenseFacts {
  readonly licenseId: string;
  /** Null: it is this cluster's, and no trust root of this host has signed it. */
  readonly otherCustomer: string | null;
  readonly issuedAt: string;
  /** Members that installed it, by name. */
  readonly installedBy: readonly string[];
  /** The one that stays in force. */
  readonly inForce: string;
}

export interface TrustFacts {
  readonly directory: string;
  readonly roots: number;
  /** Why a root, or the directory, is refused. */
  readonly fault: string | undefined;
}

export interface FormerMemberFacts {
  readonly all: readonly {
    readonly id: string;
    readonly name: string;
    readonly wasFull: boolean;
    /** Its stored events past its pin, and when the last one arrived (ms since the epoch). */
    readonly ignored: number;
    readonly ignoredAt: number;
    /** Names of the members that count other events of it. */
    readonly disputedBy: readonly string[];
    /** Names of the unreachable members that were last heard before the removal of this full member. */
    readonly missedBy: readonly string[];
  }[];
}

export interface MembershipFacts {
  readonly ownFork?: OwnFork | undefined;
  /** What this host is to its cluster. */
  readonly local: 'member' | 'left' | 'removed' | 'set_aside';
  /** Its key signed two histories: from this event of its own on nothing of it counts. */
  readonly forkedAt?: number;
  /** Why nothing can be changed here now: events of its own are missing, or its clock is wrong. */
  readonly hold?: string;
  /** Peers that the node cap sets aside, by name. */
  readonly setAside: readonly { readonly name: string; readonly local: boolean; readonly reason: string }[];
}

export interface OwnAddressFacts {
  readonly name: string;
  readonly recorded: string;
  /** ADVERTISE_ADDRESS is set. */
  readonly isAdvertised: boolean;
  /** The host has lost the recorded address, and has this one in its place. */
  readonly movedTo?: string | undefined;
  /** One of the limited members, if none of them uses the recorded address. */
  readonly reached?: { readonly by: string; readonly at: string } | undefined;
}

interface GatewayFacts {
  /** Of its site. */
  readonly name: string;
  /** The site's other gateway, while it is reachable. `isActive`: it holds the shared address. */
  readonly partner: { readonly name: string; readonly isActive: boolean } | undefined;
}

export interface PeerFacts {
  /** Set for a gateway. */
  readonly site?: GatewayFacts | undefined;
  /** Its address is private, and it joined from a public one. */
  readonly isBehindNat?: boolean;
  readonly id: string;
  readonly name: string;
  readonly address: string;
  readonly scheme: Scheme;
  readonly state: string;
  readonly reason: string | null;
  readonly reasonCode?: PeerReasonCode | null;
  /** Another branch, which shares no service with this host. */
  readonly isUnrelated?: boolean;
  /** Its key signed two histories: from its event of this number on nothing of it counts. */
  readonly forkedAt?: number;
  /** Ports of the traffic that were found closed between the two. */
  readonly closedPorts: readonly ClosedPort[];
  /** How the traffic avoids closed ports. */
  readonly fallbacks?: readonly Fallback[] | undefined;
  readonly lag: number;
  /** Its clock minus ours. */
  readonly clockSkewMs: number | null;
  /** When the agent asked will take changes of it that are dated in the future; absent when none wait. */
  readonly changesHeldUntil?: string;
  /** UDP port it should be reached on over KCP and does not answer on; null: there is none. Only the agent can tell. */
  readonly kcpSilent?: number | null;
  /** The rates that show a throttle on UDP, as a clause; null: none is known. Only the agent can tell. */
  readonly throttle?: string | null;
  /**
   * The newest checkpoint it signed that contradicts what it signed before, and the event here that keeps the evidence; null: it
   * signed none. Only the agent can tell.
   */
  readonly rewrote?: { readonly size: number; readonly event: string } | null;
  /** It cannot store the events that it receives. Only the agent can tell. */
  readonly unwritable?: boolean;
  /** Null: events pass. Only the agent can tell. */
  readonly stalled?: Stall | null;
  /** It has found a second history of its own, which no member has published. */
  readonly reportsFork?: boolean;
  /** Ids of the members that hear it. Null or absent: unknown. */
  readonly heardBy?: readonly string[] | null;
  /** Of its agent. Null or absent: unknown. */
  /** A service from this host has it as an exit, and it does not call back. Only doctor tells. */
  readonly isMissed?: boolean;
  /** A service from this host has it as an exit, and reaches no exit over TCP. Only doctor tells. */
  readonly isCutOff?: boolean;
  /** How requests reach its API. Null or absent: not at all, or unknown. */
  readonly reachedBy?: 'direct' | 'held' | 'member' | null;
  /** The members that pass requests on to it. */
  readonly reachedThrough?: readonly string[];
  /** What this host found when it tried by itself. */
  readonly tried?: {
    /** Undefined when it answers; else why not. */
    readonly api: string | undefined;
    readonly apiCode?: PeerReasonCode | undefined;
    readonly carrier: string | undefined;
    readonly carrierPort: number;
    /** UDP tells only a refusal: undefined is an open port, or one whose packets are dropped. */
    readonly tunnel: string | undefined;
    readonly tunnelPort: number;
    /** False when the name in the address does not resolve. */
    readonly resolves: boolean;
  };
}

export interface ReconcilerFacts {
  readonly name: string;
  readonly state: string;
  readonly error: string | null;
  /** What an operator should know although nothing failed: a fight over a rule, observe-only. */
  readonly condition: string | null;
}

export interface DriftFacts {
  readonly reconciler: string;
  readonly items: readonly string[];
}

export interface RoutedNetwork {
  /** Its number. */
  readonly route: number;
  readonly cidr: string;
  /** Absent for a network behind a router. */
  readonly device?: string;
  readonly isOfContainers?: boolean;
  /** The route's exceptions, if this network can become one. */
  readonly except?: readonly string[];
}

export interface ServiceFacts {
  readonly id: string;
  readonly name: string;
  /** The agent asked is its source. */
  readonly fromHere: boolean;
  readonly isLocked?: boolean;
  /** The agent asked is one of its exits. Only doctor tells. */
  readonly toHere?: boolean;
  /** It enters here, and its traffic goes directly while its exits are down. Only doctor tells. */
  readonly bypassable?: boolean;
  readonly routes: number;
  readonly requiresInterface: boolean;
  readonly limitMbps: number;
  /** Reconcilers that failed it, with the reason. */
  readonly failed: readonly { readonly reconciler: string; readonly reason: string }[];
  readonly verdict: Verdict;
  /** It connects two sites. */
  readonly connectsSites?: boolean;
  /** It connects two linked branches. Only the agent tells. */
  readonly isOfLink?: boolean;
  /** It has `--no-standby`. */
  readonly avoidsStandby?: boolean;
  /** It skips an exit that only a standby uplink reaches. Only the agent can tell. */
  readonly isOffStandby?: boolean;
  /** The name of the fallback exit in use. Only the agent can tell. */
  readonly fallbackExit?: string | null;
  /** The peers whose departure has stopped it. Only the agent can tell. */
  readonly gone?: readonly {
    readonly id: string;
    readonly name: string;
    readonly state: 'left' | 'removed';
    /** A member has its address or name. */
    readonly hasSuccessor: boolean;
  }[];
  /** Local networks that a route captures without `include_local`, with the route's number. Only the agent can tell. */
  readonly neighbours?: readonly RoutedNetwork[];
  /** Local networks that take part of a route, uplinks' networks that `reject` carries, and client networks that a route captures. Likewise. */
  readonly taken?: readonly RoutedNetwork[];
  readonly onUplinks?: readonly (RoutedNetwork & { readonly isConflict: boolean })[];
  readonly ofSite?: readonly RoutedNetwork[];
  /** Packets that have left directly in the present bypass. Only the agent can tell. */
  readonly bypassed?: number | undefined;
  /**
   * The last connection that a limit of this host turned away: how many of what were open, and how long ago that is; null: none
   * was. `limit` is null if the exit was full. Only the agent can tell.
   */
  readonly full?: { readonly limit: string | null; readonly agoMs: number } | null;
  /** The last connection that took the tunnel, because a relay was near its limit. */
  readonly crowded?: { readonly agoMs: number } | undefined;
  readonly timeouts?: DialTimeouts | undefined;
  readonly loop?: Loop | undefined;
  readonly lostDials?: LostDials | undefined;
  /** Only the agent can tell. */
  readonly keptSource?: KeptSourceFault | null;
  readonly foreignSource?: ForeignSource | undefined;
  /** With `keep_source`: the exits whose way back concerns this host. Only doctor tells. */
  readonly keepingExits?: readonly { readonly id: string; readonly isFallback: boolean }[];
  /** Its fallback exits that are not in use and could not take over. Only the agent can tell. */
  readonly standbys?: readonly { readonly exit: string; readonly reason: string }[];
  /** The port of a tunnel that does not answer. Only the agent can tell. */
  readonly tunnelPort?: number | null;
}

export type KeptSourceFault =
  | { readonly kind: 'no_networks'; readonly peer: string }
  | { readonly kind: 'conflict'; readonly text: string }
  | {
      readonly kind: 'own_lan';
      readonly peer: string;
      readonly cidr: string;
      readonly lan: string;
      readonly device: string;
    }
  | { readonly kind: 'no_labels' };

/** Client networks of `peer` that send through a service, and to which its reverse has no route. */
export interface ReverseGap {
  readonly serviceId: string;
  readonly reverse: string;
  readonly peer: string;
  readonly networks: readonly string[];
}

/** The route that a hub lacks to carry the traffic of `service` on to `peer`. */
export interface HubGap {
  readonly service: string;
  readonly onwardId: string;
  readonly peer: string;
  readonly priority: number;
  readonly source: string;
  readonly network: string;
}

export interface RouteGaps {
  readonly reverse: readonly ReverseGap[];
  readonly hub: readonly HubGap[];
}

/** The answer of one exit, with the names of both. */
export interface WayBackFacts {
  readonly service: string;
  readonly exit: string;
  readonly isFallback: boolean;
  readonly checks: readonly {
    readonly server: string;
    readonly network: string;
    readonly returns: boolean;
    readonly via: string | null;
  }[];
}

export interface DeviationFacts extends Deviation {
  readonly name: string;
  readonly keepsSource?: boolean | undefined;
  readonly onFailure: 'direct' | 'reject';
}

export interface DatabaseFacts {
  readonly path: string;
  readonly exists: boolean;
  readonly key: 'present' | 'missing' | 'exposed';
  readonly keyPath: string;
  /** What the integrity and chain check says; undefined when it is sound. */
  readonly fault: string | undefined;
  /** Milliseconds since the epoch of the newest change made on this host; undefined when there is none. */
  readonly newestEvent: number | undefined;
}

export interface ApiFacts {
  readonly certificate: CertificateFacts | undefined;
}

export interface CertificateFacts {
  /** Milliseconds since the epoch. */
  readonly expiresAt: number;
}

export interface LockFacts {
  readonly holder: string;
  readonly purpose: string;
  readonly expiresAt: string;
}

export interface InstallFacts {
  /** What an earlier or another installation left, with what to do about each. */
  readonly remnants: readonly { readonly path: string; readonly what: string }[];
  readonly systemd: boolean;
  /** Undefined when there is no unit. */
  readonly unit: { readonly path: string; readonly enabled: boolean; readonly program: string } | undefined;
  /** The program that looks. */
  readonly program: string;
  /** Files of rules that this host loads when it starts, with tables of the agent's in them. */
  readonly savedTables: readonly string[];
  /** Private files that others can read. Undefined if this user cannot look. */
  readonly exposed: readonly { readonly path: string; readonly mode: string }[] | undefined;
  /** How the last run of the boot guard's unit failed. */
  readonly guardFailure?: string | undefined;
  /** The unit names no user. `obstacle` says why it cannot, where that is known. */
  readonly asRoot?: { readonly obstacle: string | undefined } | undefined;
}

export interface GuardFacts {
  /** The guard does not follow the log, which is older. */
  readonly kept: boolean;
  /** The reason why the guard's file could not be written. */
  readonly unsaved: string | undefined;
  /** A set of known clients is nearly full. */
  readonly full: boolean;
  /** The inner networks that have no route now. */
  readonly lost?: readonly { readonly cidr: string; readonly interface: string }[] | undefined;
  /** This gateway still delivers to a network of its site. */
  readonly hasOtherLans?: boolean;
  /** The networks of its site to which this gateway has lost the way. */
  readonly lostLans?: readonly {
    readonly cidr: string;
    readonly interface: string;
    readonly fault: 'interface_down' | 'no_carrier' | 'no_route';
    readonly isBehindRouter: boolean;
  }[];
  /** The destinations of services with `reject` for which this exit has only a default route. */
  readonly unknown?: readonly string[];
  /** The networks of this site for which its gateway has no route. */
  readonly unrouted?: readonly string[];
  readonly spoofed?: readonly SpoofedPackets[];
  readonly blocked?: readonly BlockedPackets[];
}

/** Packets that arrived unencrypted, although their senders must speak through Arctic. */
export interface SpoofedPackets extends CountedPackets {
  readonly interface: string;
}

/** Packets to a protected network that no site and no route has now. */
export interface BlockedPackets extends CountedPackets {
  readonly cidr: string;
}

export interface CountedPackets {
  /** Since the agent started. */
  readonly packets: number;
  /** Undefined if the last ten minutes had no such packet. */
  readonly sample: { readonly source: string; readonly destination: string } | undefined;
}

/** The place of this host among the members. */
export interface OwnRole {
  readonly peerId: string;
  readonly name?: string | undefined;
  readonly isLimited: boolean;
  /** Names of the other members. */
  readonly otherFull: readonly string[];
  readonly otherLimited: readonly string[];
}

export interface RoleFacts {
  /** Names of the full members. */
  readonly full: readonly string[];
  readonly limited: readonly {
    readonly id: string;
    readonly name: string;
    readonly eventsLeft: number;
    readonly refused: { readonly count: number; readonly lastType: string } | null;
  }[];
  /** Transparent services that a limited member feeds, and one of their routes that names no source. */
  readonly anySource: readonly {
    readonly service: string;
    readonly id: string;
    readonly route: number;
    readonly member: string;
  }[];
}

/** A network at a site that is not among the site's networks. */
export interface UndeclaredNetwork {
  readonly site: { readonly name: string };
  readonly cidr: string;
  /** The prefix length is a guess. */
  readonly isAssumed: boolean;
  /** Present if a client there has tried to reach another site. */
  readonly refused?: { readonly service: string; readonly client: string };
}

export interface SiteFacts {
  /** The site of this gateway. `isStandby`: its partner holds the shared address. */
  readonly own?: { readonly name: string; readonly isStandby: boolean } | undefined;
  readonly sites: readonly {
    readonly id: string;
    readonly name: string;
    readonly gateways: number;
    readonly hasSharedAddress: boolean;
  }[];
  /** Networks of other sites that lie in a network of this gateway, such as its modem's. */
  readonly clashes: readonly Record<'site' | 'cidr' | 'device' | 'local', string>[];
  /** `site` has mapped `cidr`, and so cannot address that network of `far`. `free` could be its second prefix. */
  readonly sameSubnets: readonly (Record<'site' | 'far' | 'cidr', string> & {
    readonly free: string | undefined;
  })[];
  readonly undeclared: readonly UndeclaredNetwork[];
  /** The networks of the sites that wait for their first gateway. */
  readonly awaited?: readonly string[];
  /** The networks that have left a site. */
  readonly blocked: readonly { readonly cidr: string; readonly site: string }[];
  readonly overlaps: readonly Record<
    'outer' | 'inner',
    { readonly cidr: string; readonly owner: { readonly name: string; readonly isSite: boolean } }
  >[];
}

/**
 * No gateway holds the shared address, its last holder is down, or both hold it. `misplaced`: it is in no network of this gateway.
 * `cut_off`: both hold it, and nobody in the LAN answers this one.
 */
export type PairFault = 'unheld' | 'abandoned' | 'doubled' | 'misplaced' | 'cut_off';

export interface PairFacts {
  readonly site: string;
  readonly address: string;
  readonly partner: string;
  readonly fault: PairFault | undefined;
}

export interface AccessFacts {
  /** The cluster has rules, and this kernel lacks nf_conntrack_netlink. */
  readonly endsNoFlows?: true;
  /** Each `deny` that denies nothing, with the numbers of the `allow` rules that cancel it. */
  readonly cancelled: readonly {
    readonly id: number;
    readonly text: string;
    readonly by: readonly number[];
  }[];
}
