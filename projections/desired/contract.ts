import type { Cidr, PeerId, RouteKey, ServiceId, SiteId } from '../../src/vocabulary/brand.ts';
import type { Mapping } from '../../src/vocabulary/net/mapping.ts';
import type { Choice } from '../../src/vocabulary/net/route-choice.ts';
import type { RouteSites } from '../../src/vocabulary/sites.ts';
import type { AccessPolicy } from '../access/contract.ts';

/**
 * The desired state of one host, derived purely from the views and the local peer. Reconcilers make the kernel and the engines
 * equal to it. Lists are sorted so that digests are comparable.
 */
export interface DesiredState {
  readonly interfaces: readonly DesiredInterface[];
  readonly firewall: DesiredFirewall;
  readonly tproxy: DesiredTproxy;
  readonly iptun: DesiredIptun;
}
export type DesiredName = keyof DesiredState;

/** The desired state without the routes. */
export interface DesiredServices extends Pick<DesiredState, 'interfaces' | 'iptun'> {
  readonly firewall: Omit<DesiredFirewall, 'classes'>;
  readonly tproxy: Omit<DesiredTproxy, 'routes'>;
}

/** The desired state as `replay` shows it: the routes are plain lists, oldest first. */
export interface ListedState extends Pick<DesiredState, 'interfaces' | 'iptun'> {
  readonly firewall: DesiredServices['firewall'] & {
    readonly classes: readonly (ClassHead & { readonly routes: readonly ClassRoute[] })[];
  };
  readonly tproxy: Pick<DesiredTproxy, 'entries'> & {
    readonly exits: readonly (DesiredTproxyService & {
      readonly destinations: readonly (Prefixes & Partial<Choice>)[];
    })[];
  };
}

export interface DesiredInterface {
  readonly service_id: ServiceId;
  /** The service id cut to 15 characters (IFNAMSIZ - 1). */
  readonly name: string;
  /** Locally administered, derived from the service id, so that it is stable across restarts. */
  readonly mac: string;
  /** Of its service; also the number of its routing table. */
  readonly mark: number;
  readonly ipv4_cidr: Cidr | null;
  readonly ipv6_cidr: Cidr | null;
}

/**
 * Precedence of routes (SPEC section 10): at a gateway, first those within the narrower network of a site. Then those with source and destination, then source only, then destination only;
 * inside a class of these the longer prefix (source first, then destination), then narrowed before plain, then the higher
 * priority, then the older.
 * A class of plain routes is one kernel map: all its routes share family and prefix lengths (and priority where needed);
 * the order of `classes` is the order of evaluation.
 */
export interface ClassHead {
  readonly family: 'ipv4' | 'ipv6';
  /** Prefix length, or null when routes of this class do not look at that side. */
  readonly source_length: number | null;
  readonly dest_length: number | null;
  /** Its routes have a choice. Several of them may have the same prefixes. */
  readonly narrowed?: true;
  /** Its destinations lie within networks of sites that have this prefix length. */
  readonly site_length?: number;
}

/**
 * The part of a packet behind the addresses that a map of pieces reads, in order of evaluation: the protocol of a packet whose
 * ports are hidden, the protocol and so many bits of the port, or the protocol alone.
 */
export const READINGS = ['hidden', 16, 12, 8, 4, 'protocol'] as const;
export type Reading = (typeof READINGS)[number];

export interface StepHead extends ClassHead {
  readonly reads?: Reading;
}

export interface Prefixes {
  readonly source_cidr: Cidr | null;
  readonly dest_cidr: Cidr | null;
}

export interface ClassRoute extends Prefixes, RouteSites, Partial<Choice> {
  readonly key: RouteKey;
  readonly number: number;
  readonly service_id: ServiceId;
  /** Listed for a narrowed route, because its rivals are listed too. */
  readonly priority?: number;
}

export interface Addressed {
  /** The source and the destination in hex, as far as the class has them: the key in the kernel and in the engines. */
  readonly addresses: string;
}

export interface TableRoute extends ClassRoute, Addressed {
  readonly priority: number;
  readonly created_hlc: string;
  readonly include_local: boolean | undefined;
  readonly include_site?: boolean;
  readonly site_length?: number;
  /** Of a narrowed route (engine-choice.ts). */
  readonly engine_choice?: string;
}

export interface SortedClass<Row = TableRoute> extends StepHead {
  /** Sorted by address, then by precedence. No block is empty. */
  readonly blocks: readonly (readonly Row[])[];
  readonly size: number;
  /** Stands for the rows in digests (firewall-digest.ts). */
  readonly sum: string;
  /** Only at an exit: `blocks` are the networks of all sites, the same array in many tables (site-routes.ts). */
  readonly shared?: Sharing<Row>;
}

/** One route takes every row of a shared list, apart from a few. A table may have further classes with the same prefix lengths. */
export interface Sharing<Row = TableRoute> {
  /** Without addresses. */
  readonly route: Row;
  /** The `addresses` of the rows that it leaves out, sorted. */
  readonly except: readonly string[];
}

/** Classes in order of evaluation (route-table.ts). */
export type RouteTable<Row = TableRoute> = readonly SortedClass<Row>[];

/** The source of a route or this host's own address, and a local network within the route's destination. */
export interface Spared extends Prefixes, Addressed {}

/** The source of narrowed routes, and a part of their destination (pieces.ts). */
export interface Cell extends Addressed {
  readonly head: StepHead;
}

/** Traffic in a cell that one route takes. Its `addresses` are the whole key, with protocol and port. */
export interface Piece extends Cell {
  readonly route: TableRoute;
}

export interface RouteClass extends SortedClass {
  /** Traffic that skips this class, because it stays in a network of this host. Set by src/desired-state. */
  readonly spared?: RouteTable<Spared>;
  /** At a hub: the destinations whose routes take no traffic from another service. Set by src/desired-state. */
  readonly kept?: readonly (Cidr | null)[];
  /** At a hub: its own networks that the routes capture. Traffic from another service is delivered there. Set likewise. */
  readonly home?: readonly Cidr[];
  /** Of narrowed routes: the kernel holds these in place of the rows. Local networks are exceptions there. Set by src/desired-state. */
  readonly pieces?: RouteTable<Piece>;
  readonly cells?: RouteTable<Cell>;
  /** Stands for those local networks in digests. */
  readonly local_sum?: string;
}

export interface HostRoutes {
  /** Of the services that enter here: the winning plain route of each pair of prefixes, and every narrowed route. */
  readonly captured: RouteTable;
  /** Of the services that exit here: the routes of each service, and those of all services of each source. */
  readonly exits: ReadonlyMap<ServiceId | PeerId, RouteTable>;
}

/** One next hop of a unicast route. */
export interface Hop {
  readonly cidr: Cidr;
  readonly interface: string;
  /** `connected`: the kernel has made it for an address. `static`: an operator has added it. `policy`: it is not in the main table. */
  readonly kind: 'connected' | 'static' | 'other' | 'policy';
}

/** A network that a host reaches by a route of its own, or did so. */
export interface InnerNetwork {
  readonly cidr: Cidr;
  /** The other interfaces that lead to the internet or to a peer. */
  readonly outer: readonly string[];
  /** Its parts that a route of their own leads through those. */
  readonly routed: readonly Cidr[];
  /** Absent if the host is directly connected to it. `router`: a route leads there. `assumed`: no route does, but it is the site's, or its uplink is public. */
  readonly behind?: 'router' | 'assumed';
}

/** A destination of routes, with the choice of a narrowed one. */
export interface GuardedServers extends Partial<Choice> {
  readonly cidr: Cidr;
}

/** Traffic that may reach an exit of services with `reject` unencrypted, because a service with `direct` takes it. */
export interface Bypass extends GuardedServers {
  /** This host is the entry, and the packets come from the servers. */
  readonly is_reply?: true;
  /** A declared network of the entry. Without it, a request passes only if its source is in no such network. */
  readonly client?: Cidr;
}

/** The networks that the services with `reject` declare for one of their exits. */
export interface GuardedNetworks {
  /** The remote networks whose addresses the servers see. */
  readonly clients: readonly Cidr[];
  readonly servers: readonly GuardedServers[];
  /** Another exit may decrypt the packets of those clients. */
  readonly has_other_exits?: true;
  /** The other sites' networks that have `reject` in both directions. Their packets must come through Arctic. */
  readonly remote?: readonly Cidr[];
  /** On a gateway: the networks of its site. */
  readonly site?: readonly Cidr[];
  /** The networks that have left its site, and that the other sites block. */
  readonly former?: readonly Cidr[];
  readonly bypasses?: readonly Bypass[];
}

export interface DesiredAccess extends AccessPolicy {
  /** The site whose gateway this host is. */
  readonly site?: SiteId;
  /** This host's client networks. */
  readonly own: readonly Cidr[];
  readonly peers: readonly {
    readonly peer_id: PeerId;
    /** Of its tunnel. */
    readonly mark: number;
    readonly site?: SiteId;
    /** Of a limited member: the only networks of sites that it may show. */
    readonly limited_to?: readonly Cidr[];
  }[];
  /** The rules for the traffic between this host's site and its uplinks. src/desired-state sets the `interfaces`. */
  readonly uplink?: {
    readonly outbound: AccessPolicy;
    readonly inbound: AccessPolicy;
    readonly interfaces: readonly string[];
  };
}

/** The ways on which a packet leaves this host if no specific route takes it. */
export interface DefaultRoutes {
  readonly interfaces: readonly string[];
  /** The networks that a route of their own leads through those. */
  readonly routed: readonly Cidr[];
}

/** A remote network whose traffic must not follow a default route. */
export interface ProtectedNetwork {
  readonly cidr: Cidr;
  /** Only the traffic from this network is protected. */
  readonly source?: Cidr;
  /** This host has only received traffic from it, as an exit. */
  readonly is_client?: true;
}

/** The guard's last check. Among `networks` and `open`, the longest prefix decides, and `open` wins a tie. */
export interface Protection {
  readonly networks: readonly ProtectedNetwork[];
  readonly open: readonly Cidr[];
  /** Its specific routes outrank both lists. */
  readonly defaults: DefaultRoutes;
}

/** The networks of this host's site that other sites see under another prefix. */
export interface DesiredMapping {
  /** A second prefix has `viewers`: the networks of the sites that use it. */
  readonly networks: readonly (Mapping & { readonly viewers?: readonly Cidr[] })[];
  /** The remote clients whose addresses this site's servers see, although no site's route leads to them. */
  readonly clients: readonly Cidr[];
}

export interface DesiredFirewall {
  /** Services whose source is this peer and that carry TCP; each has its mark. */
  readonly services: readonly {
    readonly service_id: ServiceId;
    /** For people who read the rules. */
    readonly name?: string;
    readonly mark: number;
    readonly interface_name: string | null;
    /** What becomes of its new connections while no engine takes them. */
    readonly on_failure: 'direct' | 'reject';
    /**
     * The capture skips it, so its traffic goes directly or meets the guard. Set for a stopped service with `reject`, and by
     * src/desired-state while the exit of one with `direct` is unreachable.
     */
    readonly rests?: true;
    /** The mark of its tunnel, with `applies_forward_rules`. Set by src/desired-state. */
    readonly tunnel?: number;
    /** Its tunnel carries the connections that are signed with TCP-MD5 or TCP-AO. Set likewise. */
    readonly tunnels_signed?: true;
  }[];
  /** Duplicate (source, destination) pairs are resolved already: a class of plain routes holds one route a pair. */
  readonly classes: readonly RouteClass[];
  /** Whether this host serves as an exit with transparent services (it then needs the divert path for replies). */
  readonly transparent_exit: boolean;
  /** The host's forward chain decides on the SYN of a forwarded client, as on a UDP datagram. */
  readonly applies_forward_rules?: true;
  /** The host's forward chain hands packets of the tunnels to a program. Set by src/desired-state. */
  readonly queues_packets?: true;
  /** A service with `reject` names this host as an exit, so the guard holds back the answers of its servers. */
  readonly guarded_exit?: true;
  /** Present with `guarded_exit`. */
  readonly guarded_networks?: GuardedNetworks;
  /** Absent if no network is protected. Set by src/desired-state. */
  readonly protection?: Protection;
  /** The peers at the other end of the services with `reject`. Absent if there are none. */
  readonly guarded_peers?: readonly {
    readonly peer_id: PeerId;
    /** Of its tunnel. */
    readonly mark: number;
    /** It is the entry of such a service. */
    readonly is_entry: boolean;
    /** The marks of such services that lead from this host to it. */
    readonly exit_of: readonly number[];
  }[];
  /** Only on one of a site's two gateways: the other sites' networks, whose packets its partner decrypts with `reject`. */
  readonly partner_sources?: readonly Cidr[];
  /** Only beside a guard, and absent if there are none. Set by src/desired-state. */
  readonly inner_networks?: readonly InnerNetwork[];
  /** The interfaces that lead outside, and to no network of this site. Set likewise. */
  readonly uplinks?: readonly string[];
  /** With `tunnels_signed`: this host's client networks. The tunnel would masquerade any other source. Set likewise. */
  readonly signed_sources?: readonly Cidr[];
  /** Absent unless a rule denies something. */
  readonly access?: DesiredAccess;
  readonly mapping?: DesiredMapping;
  /** Nothing is captured; only the guard stands. Set by src/desired-state while this host is a clone. */
  readonly guard_only?: true;
}

/** The settings that both engines apply to a service's traffic. Each is absent while it has its default. */
export interface DesiredTreatment {
  readonly traffic_class?: 'high' | 'low';
  readonly avoids_standby?: true;
}

export interface DesiredTproxyService extends DesiredTreatment {
  readonly service_id: ServiceId;
  /** See `ServiceView.counts_for`. */
  readonly counts_for?: ServiceId;
  readonly name: string;
  readonly mark: number;
  readonly peer_id: PeerId;
  /** Entry only: the service's other exits, in order. Absent if it has none. */
  readonly standby_peer_ids?: readonly PeerId[];
  /** Entry only: the exits at hubs, which pass the traffic on to the same site. Absent if it has none. */
  readonly relay_peer_ids?: readonly PeerId[];
  readonly transport_type: 'tcp' | 'kcp' | 'auto';
  readonly fully_transparent: boolean;
  /** Present with `keep_source`: the networks that the service may show to servers. An entry lists its own first. */
  readonly kept_sources?: readonly Cidr[];
  /** Entry only: its tunnel carries the connections that the relay cannot take. Set by src/desired-state. */
  readonly spills?: true;
  /** Exit only: this host's forward chain decides on its connections. Set likewise. */
  readonly filtered?: true;
  /** This host's forward chain hands TCP to a program, so its connections take the tunnel. Set likewise. */
  readonly inspected?: true;
  readonly bandwidth_limit_mbps: number;
}

export interface DesiredTproxy {
  /** Entry side: connections with this mark go to this peer. */
  readonly entries: readonly DesiredTproxyService[];
  /** Exit side: this peer may have us dial the destinations of the service's routes. */
  readonly exits: readonly (DesiredTproxyService & { readonly has_interface?: true })[];
  readonly routes: HostRoutes['exits'];
}

export interface DesiredIptun {
  readonly peers: readonly {
    readonly peer_id: PeerId;
    readonly mark: number;
    readonly services: readonly (DesiredTreatment & {
      readonly service_id: ServiceId;
      readonly bandwidth_limit_mbps: number;
      /** The service uses another exit now. */
      readonly standby?: true;
    })[];
    /** What its services would bring into the tunnel goes directly now; laid over the views as the same of a service is. */
    readonly rests?: true;
  }[];
}
