/**
 * What the rest of Arctic may ask of the Linux kernel. Two implementations stand behind this contract:
 * `kernel.ts` (netlink) and `test/fake-kernel/` (memory); `test/kernel/compliance/` holds both to one suite.
 * Values are plain data; register contents follow the kernel (addresses and ports big-endian, marks host-endian).
 */

/** An nf_tables expression, as the kernel names it, with decoded attributes (linux/netfilter/nf_tables.h). */
export interface NftExpression {
  readonly name: string;
  readonly data?: Readonly<Record<string, unknown>>;
}

export interface NftRule {
  /** What the rule is for; carried in NFTA_RULE_USERDATA as an nft comment, so that `nft list` shows it. */
  readonly comment: string;
  readonly expressions: readonly NftExpression[];
}

export interface NftBaseChain {
  readonly type: 'filter' | 'route' | 'nat';
  /** `ingress` and `egress` are only ever read. */
  readonly hook: 'prerouting' | 'input' | 'forward' | 'output' | 'postrouting' | 'ingress' | 'egress';
  /** Of those two hooks. A final `*` makes a name a prefix. */
  readonly devices?: readonly string[];
  readonly priority: number;
  readonly policy: 'accept' | 'drop';
}

export interface NftChain {
  readonly name: string;
  /** Absent for a chain that is only jumped to. */
  readonly base?: NftBaseChain;
  readonly rules: readonly NftRule[];
}

/** `nft` data type names of set keys and map values; several key parts make a concatenation. A flow is a value: two addresses and a port. */
export type NftDataType =
  `${IpFamily}_${'addr' | 'flow'}` | 'mark' | 'ifname' | 'inet_service' | 'inet_proto';

/** What reading may meet besides: a verdict map, or another type by its number. Writing refuses these. */
export type NftSeenType = NftDataType | 'verdict' | `type ${number}`;

export interface NftElement {
  /**
   * Raw key, lower-case hex; in a concatenation each part is padded to 4 bytes, a single key has its type's own length.
   * Hex because elements are compared and looked up by the 100,000.
   */
  readonly key: string;
  /** Raw map value, lower-case hex; absent for a plain set. */
  readonly data?: string;
  /** `nft list` prints it. At most 127 bytes. */
  readonly comment?: string;
}

export interface NftSet {
  readonly name: string;
  readonly keyTypes: readonly NftSeenType[];
  /** Bytes; only ever read, and only for a key with a type that is not ours. */
  readonly keyLength?: number;
  /** Present for a map. */
  readonly dataType?: NftSeenType;
  /** NFT_SET_* flags besides MAP; only ever read (another program's set in our table). Writing refuses it. */
  readonly flags?: number;
  /** Rules fill this set, and each element expires after this long. Its elements are state, not configuration. */
  readonly timeoutMs?: number;
  /** The most keys that rules can add, if not 65,535. Only ever written. */
  readonly size?: number;
  readonly elements: readonly NftElement[];
}

/** An element of a map in which rules count packets. */
export interface NftTally extends NftElement {
  readonly packets: number;
  /** With their IP headers. */
  readonly bytes: number;
  /** Since its last packet. */
  readonly idleMs: number;
}

export interface NftTable {
  readonly family: 'inet' | 'ip' | 'ip6' | 'arp' | 'netdev';
  readonly name: string;
  /** Translated from iptables-legacy. */
  readonly legacy?: true;
  /** Claim the kernel's owner flag (others get EPERM; without `persist` the table vanishes with our socket). */
  readonly owned?: boolean;
  readonly persist?: boolean;
  readonly sets: readonly NftSet[];
  readonly chains: readonly NftChain[];
}

/**
 * One incremental step inside an existing table. Adding an element that is there with the same value changes nothing,
 * with another value it fails (EEXIST): delete and add in one transaction. Deleting one that is missing fails (ENOENT).
 */
export type NftChange =
  | { readonly kind: 'add-elements'; readonly set: string; readonly elements: readonly NftElement[] }
  | { readonly kind: 'delete-elements'; readonly set: string; readonly elements: readonly NftElement[] }
  | { readonly kind: 'add-set'; readonly set: NftSet }
  | { readonly kind: 'delete-set'; readonly set: string }
  | { readonly kind: 'add-chain'; readonly chain: Omit<NftChain, 'rules'> }
  | { readonly kind: 'delete-chain'; readonly chain: string }
  | { readonly kind: 'replace-rules'; readonly chain: string; readonly rules: readonly NftRule[] };

export interface NftSnapshot {
  /** Generation id the snapshot is true for; hand it back to a commit as its optimistic lock. */
  readonly generation: number;
  /** Undefined when the kernel holds no such table. Equals `canonicalTable` of what `replaceTable` was given. */
  readonly table: NftTable | undefined;
}

/** A set as it should be. It must never change: a comparison remembers the kernel's answer that matched it. */
export interface NftExpectedSet extends Omit<NftSet, 'elements'> {
  readonly elements: {
    readonly size: number;
    /** `index`: its place among the `values`. */
    find(key: string): { readonly element: NftElement; readonly index: number } | undefined;
    values(): Iterable<NftElement>;
  };
}

/** How the elements of one set differ from what is expected. */
export interface NftDeviation {
  readonly set: string;
  readonly missing: readonly NftElement[];
  /** What the kernel holds and should not, also under an expected key with another value. */
  readonly foreign: readonly NftElement[];
}

export interface NftComparison {
  readonly generation: number;
  /**
   * As read; sets of `expected` with the same types stand without their elements. `owned` only where this process is the
   * owner. Undefined: no such table.
   */
  readonly table: NftTable | undefined;
  /** Of those sets, where they differ. */
  readonly deviations: readonly NftDeviation[];
}

export interface NftCommit {
  readonly generation: number;
}

export interface Nft {
  /** With `elements: false` the sets may come without their elements: a blocklist has a million. */
  readTable(
    family: NftTable['family'],
    name: string,
    options?: { readonly elements: boolean },
  ): Promise<NftSnapshot>;
  /**
   * Reads a table and compares the elements of the sets given while they arrive, so that 100,000 are neither collected nor
   * sorted, and the event loop has its turn every few milliseconds.
   */
  compareTable(
    family: NftTable['family'],
    name: string,
    expected: ReadonlyMap<string, NftExpectedSet>,
  ): Promise<NftComparison>;
  /** The elements that rules have put into a set with `timeoutMs`; none if the kernel has no such set. */
  timedKeys(table: Pick<NftTable, 'family' | 'name'>, set: NftSet): Promise<readonly NftElement[]>;
  /** The same with their counters. A reading may miss an element. */
  tallies(table: Pick<NftTable, 'family' | 'name'>, set: NftSet): Promise<readonly NftTally[]>;
  /** Whether the table is there and ours alone by the owner flag: then nobody else can have changed it. */
  ownsTable(family: NftTable['family'], name: string): Promise<boolean>;
  /** Whether nobody but this process has committed anything since that generation. */
  isOursSince(generation: number): Promise<boolean>;
  /**
   * Replaces the whole table in one transaction. `generation`: refuse with ESTALE when another program committed since; our
   * own commits, to whatever table, do not count.
   */
  replaceTable(table: NftTable, options?: { readonly generation?: number }): Promise<NftCommit>;
  /** Applies steps to an existing table in one transaction. */
  changeTable(
    table: { readonly family: NftTable['family']; readonly name: string; readonly sets: readonly NftSet[] },
    changes: readonly NftChange[],
    options?: { readonly generation?: number },
  ): Promise<NftCommit>;
  /** Removes the table if it exists. */
  deleteTable(family: NftTable['family'], name: string): Promise<NftCommit>;
  listTables(): Promise<
    readonly { readonly family: string; readonly name: string; readonly dormant?: true }[]
  >;
  /** The element that a packet with this key would find. `unknown`: it has a limit or quota of its own. */
  findElement(
    table: Pick<NftTable, 'family' | 'name'>,
    set: string,
    key: string,
  ): Promise<NftElement | 'unknown' | undefined>;
  generation(): Promise<number>;
}

export type IpFamily = 'ipv4' | 'ipv6';

export interface Link {
  readonly index: number;
  readonly name: string;
  /** `macvlan`, `veth`, `tun`...; undefined for physical devices. */
  readonly kind: string | undefined;
  readonly parentIndex: number | undefined;
  /** In place of `parentIndex` when the parent is in another network namespace, as for a container's uplink: `namespace:index`. */
  readonly outerParent?: string;
  readonly mac: string | undefined;
  readonly mtu: number;
  readonly up: boolean;
  /** Up, but its cable or modem is not. */
  readonly noCarrier?: true;
  /** IFLA_IFALIAS: Arctic marks its own devices with `arctic:<service id>`. */
  readonly alias: string | undefined;
  /** IFLA_GROUP, 0 unless set. Unlike the alias it is there from the creation on. */
  readonly group: number;
  /** ARPHRD_*. */
  readonly hardwareType?: number;
  /** Of its bond or bridge. */
  readonly masterIndex?: number;
  /** MACVLAN_MODE_*, unless it is `bridge`. */
  readonly macvlanMode?: number;
}

/** Group of the devices `createMacvlan` makes: tells one whose alias was not set any more, because its maker was killed. */
export const LINK_GROUP = 4100;

export interface Address {
  readonly linkIndex: number;
  readonly family: IpFamily;
  /** `10.0.0.1/24`. */
  readonly cidr: string;
  readonly scope: number;
  /** RTPROT-like tag (IFA_PROTO) where the kernel has it. */
  readonly protocol: number | undefined;
  /** Of the route to its network (IFA_RT_PRIORITY); 0: as the kernel gives it. */
  readonly metric: number;
  /** Duplicate address detection found another host with it (IFA_F_DADFAILED, IPv6): it is not used. */
  readonly duplicate: boolean;
  /** Differs after the address was removed and added again, but not after a renewal (`cstamp`). */
  readonly creation?: string;
  /** An IPv6 privacy address (RFC 8981), or a deprecated one: the host will give it up. */
  readonly temporary?: true;
  /** The preferred lifetime of this IPv6 address is over (RFC 4862), as after a change of the prefix. */
  readonly deprecated?: true;
  /** An IPv4 address with a lifetime, as DHCP clients set it. */
  readonly leased?: true;
}

/** Gives the IP addresses of a host, in the order to try. An IP address gives itself. */
export interface Resolver {
  /** Gives the last answer at once, and refreshes it. Without one it waits for a lookup, and rejects if that fails. */
  lookup(host: string): Promise<readonly string[]>;
  /** The last answer; empty before the first. */
  known(host: string): readonly string[];
  /** Asks in the background, unless that has just been done. */
  refresh(host: string): void;
  /** The error code of the name's last lookup, such as `ENOTFOUND` or `EAI_AGAIN`; undefined unless that has failed. */
  failure(host: string): string | undefined;
  /** This address has worked, and comes first from now on. */
  prefer(host: string, address: string): void;
}

/** The attributes of a route besides its next hop. */
export interface RouteOptions {
  /** The preferred source address. */
  readonly source?: string;
  /** RTA_METRICS in hex: MTU, advertised MSS, initial windows, congestion control, their locks, and any that a later kernel adds. */
  readonly metrics?: string;
}

export interface Route extends RouteOptions {
  readonly family: IpFamily;
  readonly table: number;
  readonly type: 'unicast' | 'local' | 'blackhole' | 'unreachable' | 'throw' | 'other';
  /** `0.0.0.0/0` for default. */
  readonly destination: string;
  readonly gateway: string | undefined;
  /** Of the first next hop, if there are several. */
  readonly oif: number | undefined;
  /** Only if there are several. */
  readonly nextHops?: readonly Pick<Route, 'gateway' | 'oif'>[];
  /** Of its next-hop object, whose gateways and interfaces stand above. */
  readonly nextHopId?: number;
  readonly metric: number;
  readonly protocol: number;
}

export interface PolicyRule {
  readonly family: IpFamily;
  readonly priority: number;
  /** 0 for a rule that leads to none. */
  readonly table: number;
  /** Priority of the rule to go on with. */
  readonly goto: number | undefined;
  readonly fwmark: number | undefined;
  readonly fwmask: number | undefined;
  readonly source: string | undefined;
  readonly destination: string | undefined;
  readonly iif: string | undefined;
  /** One end of the range, if the rule names several. */
  readonly sourcePort?: number;
  /** `ip rule add not ...` */
  readonly inverted?: true;
  /** Its other parts, as `ip rule` prints them. */
  readonly words?: {
    readonly selectors: readonly string[];
    readonly action: string | undefined;
    readonly suffix: string | undefined;
  };
  readonly protocol: number;
}

export interface MacvlanRequest {
  readonly name: string;
  readonly parentIndex: number;
  readonly mac: string;
  readonly alias: string;
}

export interface RouteFilter {
  readonly family?: IpFamily;
  readonly table?: number;
  /** RTPROT_*. The kernel applies it. */
  readonly protocol?: number;
  /** Decides before a route is decoded, because a router may hold a million. `firstByte` is that of the destination. */
  readonly where?: (prefixLength: number, protocol: number, firstByte: number) => boolean;
}

export interface Rtnetlink {
  links(): Promise<readonly Link[]>;
  addresses(linkIndex?: number): Promise<readonly Address[]>;
  routes(filter?: RouteFilter): Promise<readonly Route[]>;
  /**
   * The route that an unmarked packet of this host takes to the address; undefined if there is none.
   * `as listed` gives it with its own prefix and all its next hops.
   */
  routeTo(address: string, form?: 'as listed'): Promise<Route | undefined>;
  rules(family?: IpFamily): Promise<readonly PolicyRule[]>;
  /** Creates a MACVLAN of mode `bridge` in LINK_GROUP, sets alias and MAC, leaves it down. */
  createMacvlan(request: MacvlanRequest): Promise<Link>;
  setLink(
    index: number,
    change: {
      readonly up?: boolean;
      readonly mtu?: number;
      readonly alias?: string;
      /** By its number among IPV4_DEVCONF_*. */
      readonly ipv4Parameter?: { readonly number: number; readonly value: number };
    },
  ): Promise<void>;
  /**
   * From here on: adding what is there already, and deleting what is not, succeeds and changes nothing. A route
   * replaces the one in its place (same destination and metric) without a gap.
   */
  deleteLink(...indices: readonly number[]): Promise<void>;
  /** One that is there gets this metric. `scope` as in linux/rtnetlink.h; default 0, valid everywhere. */
  addAddress(linkIndex: number, cidr: string, metric?: number, scope?: number): Promise<void>;
  deleteAddress(linkIndex: number, cidr: string): Promise<void>;
  addRoute(route: RouteRequest): Promise<void>;
  deleteRoute(route: RouteRequest): Promise<void>;
  addRule(rule: RuleRequest): Promise<void>;
  deleteRule(rule: RuleRequest): Promise<void>;
}

export interface RouteRequest extends RouteOptions {
  readonly family: IpFamily;
  readonly table: number;
  readonly type: 'unicast' | 'local' | 'unreachable' | 'throw';
  readonly destination: string;
  readonly gateway?: string;
  /** The gateway is a neighbour, even if no network of the interface contains it. */
  readonly onLink?: true;
  readonly oif?: number;
  readonly metric?: number;
  /** RTPROT_*, who made it; `kernel` unless given. */
  readonly protocol?: number;
}

export interface RuleRequest {
  readonly family: IpFamily;
  readonly priority: number;
  /** 0 and no `goto`: the rule does nothing, but others can go to it. */
  readonly table: number;
  /** A higher priority, where there is a rule; until there is one, this one does nothing. */
  readonly goto?: number;
  readonly fwmark?: number;
  readonly fwmask?: number;
  readonly source?: string;
  /** Of TCP. */
  readonly sourcePort?: number;
  readonly iif?: string;
  /** As of a route. Two rules that differ only in this are two rules. */
  readonly protocol?: number;
}

/**
 * A change somebody else made, as multicast tells it. Our own changes are kept back, by the port id of our sockets;
 * except on links, where the kernel does not say who: there our own come too.
 */
export interface KernelNotice {
  /**
   * `sysctl`: a parameter that was read or written here before has another value now. `bridge`: a link that is one, beside its
   * `link` notice; where containers come and go there are many of those.
   */
  readonly subsystem: 'nftables' | 'link' | 'bridge' | 'address' | 'route' | 'rule' | 'sysctl';
  /** Committing process of an nftables transaction (NEWGEN carries both). */
  readonly pid?: number | undefined;
  readonly program?: string | undefined;
  /** Notices were lost (ENOBUFS): observe everything again. */
  readonly overrun?: true;
}

/** How a rule queues packets: by nftables' own `queue`, or by the NFQUEUE target of iptables. */
export type NftQueueKind = 'nftables' | 'xtables';

export interface KernelFeatures {
  /** NFT_MSG_DESTROY* (6.3). */
  readonly nftDestroy: boolean;
  /** Acknowledgement on NFNL_MSG_BATCH_END (6.10). */
  readonly nftBatchEndAck: boolean;
  /** NFT_TABLE_F_OWNER (5.12), with PERSIST (6.9). */
  readonly nftOwner: boolean;
  readonly nftPersist: boolean;
  readonly tproxy: boolean;
  /** The expressions `socket` (CONFIG_NFT_SOCKET) and `fib` (CONFIG_NFT_FIB_INET). */
  readonly nftSocket: boolean;
  readonly nftFib: boolean;
  readonly nftQueue: NftQueueKind | undefined;
  /** Tables of the family `arp` (CONFIG_NF_TABLES_ARP). */
  readonly nftArp: boolean;
  /** CONFIG_NF_CONNTRACK_LABELS and CONFIG_NF_CONNTRACK_ZONES. */
  readonly ctLabels: boolean;
  readonly ctZones: boolean;
  readonly macvlan: boolean;
  readonly tun: boolean;
  /** In the kernel, and not switched off on loopback (net.ipv6.conf.lo.disable_ipv6). */
  readonly ipv6: boolean;
  /** Tables of the old xtables (iptables-legacy) that have a rule, or a policy other than ACCEPT: `ip mangle`. */
  readonly xtables: readonly string[];
  /** As in net.ipv4.tcp_available_congestion_control, after the kernel was asked to load BBR. */
  readonly congestionControls: readonly string[];
}

/** A flow of another protocol than TCP, as conntrack knows it. Addresses are lower-case hex. */
export interface TrackedFlow {
  readonly family: IpFamily;
  readonly source: string;
  readonly destination: string;
  /** The number of its IP protocol, and its destination port if it has one. */
  readonly protocol: number;
  readonly port?: number | undefined;
  readonly sourcePort?: number | undefined;
  readonly isAnswered: boolean;
  /** A helper has expected it, as that of FTP or SIP does. */
  readonly isExpected?: boolean;
  /** The numbers of its conntrack labels. */
  readonly labels: readonly number[];
  /** Source and destination of an answer: others than those above where NAT translates them. */
  readonly answeredBy: string;
  readonly answeredTo: string;
  readonly answeredByPort?: number | undefined;
  readonly answeredToPort?: number | undefined;
  /** Of the connection (`ct mark`). */
  readonly mark: number;
  /** Tells it from a later flow with the same addresses and ports. */
  readonly id: number;
  /** Seconds until conntrack forgets it. */
  readonly timeout: number;
  /** The attributes that name it in a request, in hex. */
  readonly entry: Readonly<Partial<Record<'original' | 'zone', string | undefined>>>;
}

/** Lets the kernel leave out other flows. Older kernels ignore `source-nat` and `udp`. Only the last two forms list TCP. */
export type FlowFilter =
  | { readonly mark: number; readonly mask: number }
  | 'source-nat'
  | 'udp'
  | 'tcp'
  | 'unanswered-tcp-with-source-nat';

export interface Flows {
  /** None where the kernel does not show what it tracks. */
  find(isChosen: (flow: TrackedFlow) => boolean, among?: FlowFilter): Promise<readonly TrackedFlow[]>;
  /** The last search found that the kernel does not show them. */
  areHidden?(): boolean;
  /** Until its next packet. A flow that has ended is no error. */
  setTimeout(flow: TrackedFlow, seconds: number): Promise<void>;
  /**
   * Has conntrack forget the flows that are chosen: the next packet of each is the first of a new one, for which NAT decides
   * anew. Answers how many. `prepare` runs before the first flow is forgotten.
   */
  forget(
    isChosen: (flow: TrackedFlow) => boolean,
    among?: FlowFilter,
    prepare?: () => Promise<unknown>,
  ): Promise<number>;
  /** The same for flows that were found before. */
  remove(flows: readonly TrackedFlow[]): Promise<number>;
}

/** An IPv4 address of an interface of ours. */
export interface AddressClaim {
  readonly linkIndex: number;
  /** Of that interface. */
  readonly mac: string;
  /** `10.0.0.1`, without a length. */
  readonly address: string;
}

/** Another host uses the address, or is about to. */
export interface AddressConflict extends AddressClaim {
  /** The other's hardware address. */
  readonly other: string;
  /** It was there before us: found by the probes that a new claim begins with. */
  readonly before: boolean;
}

/** A claim that could not be made: its network is neither asked nor listened to. */
export interface ClaimRefusal extends AddressClaim {
  /** The system call, and its errno name. */
  readonly call: string;
  readonly code: string;
}

export interface ClaimsState {
  /** Those known so far; one that comes or goes later is an `address` notice. */
  readonly conflicts: readonly AddressConflict[];
  /** Tried again each time. */
  readonly refusals: readonly ClaimRefusal[];
}

/** IPv4 duplicate address detection (RFC 5227), which Linux, unlike that of IPv6, leaves to others. */
export interface AddressClaims {
  /**
   * From now on these are claimed and no others: each is probed for, then listened for. `own` are the hardware addresses of
   * this host: Linux answers for an address of one device on every other device of the same network. `inUse` are
   * addresses from before this agent's start: a conflict over one of them is never `before`.
   */
  hold(
    claims: readonly AddressClaim[],
    own: ReadonlySet<string>,
    inUse?: ReadonlySet<string>,
  ): Promise<ClaimsState>;
}

export interface LanProbe {
  readonly linkIndex: number;
  readonly mac: string;
  /** The address from which this host asks. Without one, the question changes no neighbor's table. */
  readonly source: string | undefined;
  /** Of one family, in canonical form. */
  readonly targets: readonly string[];
}

export interface Kernel {
  readonly nft: Nft;
  readonly rt: Rtnetlink;
  readonly claims: AddressClaims;
  readonly flows: Flows;
  start(): Promise<void>;
  /** Closes every socket and stops every poll; leaves rules and interfaces as they are. */
  stop(): Promise<void>;
  /** Probes without lasting effect, and nftables only once. */
  features(): Promise<KernelFeatures>;
  /** The addresses in a link's neighbor table. The neighbor that answered last comes first. */
  neighbors(linkIndex: number): Promise<readonly string[]>;
  /** The targets that answer ARP or neighbor discovery now. Needs CAP_NET_RAW. */
  probeLan(probe: LanProbe): Promise<readonly string[]>;
  /** As in `otherFilters`, and cheap enough to poll. */
  servedQueues(): readonly number[] | undefined;
  /** The tables of iptables-legacy, and the packet queues that programs serve (undefined if the kernel does not tell). */
  otherFilters(): Promise<{
    readonly legacy: readonly NftTable[];
    readonly queues: readonly number[] | undefined;
  }>;
  /** Starts delivering foreign (and, for links, own) changes; returns the function that ends it. */
  watch(listener: (notice: KernelNotice) => void): () => void;
  sysctl: Sysctl;
}

export interface PlainSysctl {
  /** `net.ipv4.ip_forward` -> `1`; undefined when the kernel has no such key. */
  read(key: string): Promise<string | undefined>;
  write(key: string, value: string): Promise<void>;
  isWritable(key: string): Promise<boolean>;
}

export interface WantedSysctl {
  readonly key: string;
  readonly value: string;
  /** For a device of the agent: the key from which the new device takes its value. A container's flag must name that one. */
  readonly inherits?: string | undefined;
  /** The traffic that fails without this value. Undefined: it is a tuning value. */
  readonly neededFor?: string | undefined;
}

export interface LockedSysctl extends WantedSysctl {
  readonly observed: string;
}

export interface Sysctl extends PlainSysctl {
  /** Leaves out the parameters that differ and cannot be written. `locked` lists those until the owner's next call. */
  attainable<T extends WantedSysctl>(owner: string, wanted: readonly T[]): Promise<readonly T[]>;
  locked(): readonly LockedSysctl[];
}

/**
 * A refusal of the kernel, with our object and the schema path.
 * `code` is the errno name (`EEXIST`), or `ESTALE` for a generation that moved on, `EUNKNOWN` when the outcome is not known.
 */
export class KernelError extends Error {
  readonly code: string;
  readonly errno: number;
  /** The message that failed, in our words: `add element 10.0.0.0/8 -> ... to m4_8_24`. */
  readonly subject: string;
  /** Why it failed: `exists already`. */
  readonly reason: string;
  readonly path: string | undefined;

  constructor(code: string, errno: number, subject: string, reason: string, path?: string) {
    super(`${subject}: ${reason} (${code}${path === undefined ? '' : ` at ${path}`})`);
    this.name = 'KernelError';
    this.code = code;
    this.errno = errno;
    this.subject = subject;
    this.reason = reason;
    this.path = path;
  }
}

/** The result of a request on one of the agent's own connections: the peer's authenticated answer, another answer, or none. */
export type Delivery = 'peer' | 'foreign' | 'none';
