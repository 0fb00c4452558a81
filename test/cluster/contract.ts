/**
 * The interface of a cluster under test, for the steps and the rules. test/e2e/cluster makes one from real hosts, and
 * test/simulation/cluster from real agents in virtual time. Times are milliseconds of the witnesses' clock.
 */

export type Site = string;
/** `SITE/DEVICE`, such as `hq/wan0`. */
export type Line = string;
export type Policy = 'direct' | 'reject';
/** An IPv4 and an IPv6 address. */
export type Addresses = readonly [string, string];

export interface Service {
  readonly name: string;
  readonly entry: Site;
  /** The target, then the fallback. */
  readonly exits: readonly Site[];
  /** At the start. */
  readonly policy: Policy;
  /** Among connected sites: the service exists only while the layout has this part. */
  readonly needs?: Part;
}

/** The parts of a layout that a step can take away. */
export type Part = 'standby hub' | 'link';

/** Clients at one address that talk to a server at another. Its port tells its packets from all others. */
export interface Workload {
  readonly name: string;
  readonly port: number;
  readonly from: Addresses;
  readonly to: Addresses;
  /** The site whose VLAN has the clients, or the server. Absent for a LAN. */
  readonly fromVlan?: Site;
  readonly toVlan?: Site;
  /** Set if its routes name a network around the server: that network, and a free address with the prefix of its lower half. */
  readonly block?: { readonly routes: Addresses; readonly half: Addresses };
  /** The hosts that have the server. */
  readonly servers: readonly Site[];
  /** More than one through the hub. */
  readonly services: readonly [Service, ...Service[]];
  /** The other services that may carry it. Of two services at one entry, the first takes it while it exists. */
  readonly detours?: readonly Service[];
}

export interface Plan {
  /** `hq` is the hub. It and a standby hub are the only full members. */
  readonly sites: readonly Site[];
  /** The third number of a site's LAN, 10.91.N.0/24 and fd91:N::/64. */
  readonly lan: Readonly<Record<Site, number>>;
  /**
   * Present if the sites are connected, so that the product creates the services. Each site also has a VLAN, 10.92.N.0/24 and
   * fd92:N::/64. A `new` one is not among the site's networks at the start.
   */
  readonly vlans?: Readonly<Record<Site, 'listed' | 'new'>>;
  /** In the simulation: the sites whose LAN really is 192.168.1.0/24 and fd00:1::/64, and is mapped to the prefixes above. */
  readonly mapped?: readonly Site[];
  /** Among connected sites: the full members that join without a site of their own. */
  readonly spares?: readonly Site[];
  /** Among connected sites: the standby hub, and the two branches with a direct link. */
  readonly layout?: { readonly standby: Site; readonly link: readonly [Site, Site] };
  readonly lines: readonly Line[];
  readonly standby: readonly Line[];
  readonly behindNat: readonly Site[];
  readonly workloads: readonly Workload[];
}

export interface Span {
  readonly from: number;
  readonly until: number;
}

/** New TCP connections, or calls over UDP. */
export type Plane = 'tcp' | 'udp';
/** `mixed`: the clients saw several fates at once. */
export type Fate = 'carried' | 'direct' | 'blocked' | 'mixed';

/** The record of the clients and of a capture on every line, for one workload. No agent was asked. */
export interface Witnessed {
  /** In order. A time that no span covers has no evidence. `exit`: the site whose address the server saw. */
  readonly fates: Readonly<Record<Plane, readonly (Span & { readonly fate: Fate; readonly exit?: Site })[]>>;
  /** Only from a simulation: the sites that the packets have passed, with the entry. They may be dropped at the last one. */
  readonly ways?: readonly (Span & { readonly plane: Plane; readonly sites: string })[];
  /** Payload was readable on a line. */
  readonly readable: readonly Span[];
  /** Carried connections that were reset. */
  readonly resets: readonly number[];
  /** A carried connection waited for its bytes for more than two seconds. */
  readonly stalls: readonly Span[];
  /** Bytes that nobody sent, or a close that claims a whole stream. */
  readonly wrong: readonly { readonly ms: number; readonly text: string }[];
  /** The payload of carried traffic since the cluster began, in both directions together: surely delivered, and at most sent. */
  readonly carriedBytes: { readonly least: number; readonly most: number };
  /** Only from a simulation: that payload by `SERVICE-ID SITE`. */
  readonly bytesAt?: Readonly<Record<string, number>>;
}

/** Ends a fault. */
export type End = () => Promise<unknown>;

/** A backup and a snapshot of one moment. */
export interface Copy {
  readonly ms: number;
}

/** The things that can be done to hosts and lines. A step is drawn only for a cluster that has all of its acts. */
export interface Acts {
  /** Resolves when the agent has ended. */
  stop(site: Site, how: 'stop' | 'kill'): Promise<void>;
  /** Resolves when the agent's API answers. */
  start(site: Site): Promise<void>;
  /** Keeps the connections, as `systemctl restart` does. */
  restart(site: Site): Promise<void>;
  /** The lines lose every packet. */
  cut(lines: readonly Line[]): Promise<End>;
  /** The internet loses every packet between two sites, and no other. */
  part(a: Site, b: Site): Promise<End>;
  closePorts(site: Site, ports: { readonly udp: boolean; readonly carrier: boolean }): Promise<End>;
  deleteRoutingRules(site: Site): Promise<void>;
  /** The addresses get no route, so that the witnesses see the packets that Arctic leaves alone. They outlast a boot. */
  addAddresses(site: Site, device: string, cidrs: Addresses): Promise<End>;
  /** Each uplink gets another public address, and the old ones lead nowhere. Gives the new `HOST:PORT` of the API. */
  renumber(site: Site): Promise<string>;
  copy(site: Site): Promise<Copy>;
  /** Kills the agent. The next machine has neither files nor rules. */
  destroy(site: Site): Promise<void>;
  /** On a destroyed host. The agent is not started. */
  restore(site: Site, copy: Copy): Promise<void>;
  /** Kills the agent, and puts DATA_DIR back. The agent is not started. */
  revert(site: Site, copy: Copy): Promise<void>;
  /** On a destroyed host: joins with the invitation, and starts the agent. */
  replace(site: Site, token: string): Promise<void>;
  /** The first half of `replace`: starts an agent that is alone. */
  bootstrap(site: Site): Promise<void>;
  /** The second half. It may fail or be `ended`, and can then be repeated. */
  join(site: Site, token: string, ended?: AbortSignal): Promise<void>;
  /** The agent's process gets no CPU. Its rules and sockets stay. */
  freeze(site: Site): Promise<End>;
  /** Kills the agent, and empties the kernel. Resolves when the boot has loaded the saved guard. The agent is not started. */
  reboot(site: Site): Promise<void>;
  /** Steps the host's wall clock. */
  stepClock(site: Site, ms: number): Promise<End>;
  /** Every write to DATA_DIR fails. */
  fillDisk(site: Site): Promise<End>;
}

export interface Cluster {
  readonly plan: Plan;
  /** By the name of a service. */
  readonly ids: Record<string, string>;
  /** The IDs of the deleted services that had that name. */
  readonly formerIds?: Record<string, string[]>;
  readonly peers: Readonly<Record<Site, string>>;
  /** Also of the peers that were replaced. */
  readonly siteOfPeer: ReadonlyMap<string, Site>;
  /** A credential that every copy of the head office knows, so that a second history can revoke it. */
  readonly laptop: { readonly client_id: string; readonly client_secret: string };
  readonly acts: Partial<Acts>;
  now(): number;
  sleep(ms: number): Promise<void>;
  /**
   * A request of the site's own operator. `to`: the member to which its agent passes it on. Throws if no agent answers. A form goes
   * without a token. The answer has the names of the plan, unless it `isVerbatim`.
   */
  request(
    site: Site,
    method: string,
    path: string,
    options?: { readonly body?: unknown; readonly to?: Site; readonly isVerbatim?: boolean },
  ): Promise<{ readonly status: number; readonly text: string }>;
  /** Runs the command line at the site. */
  arctic(site: Site, ...argv: string[]): Promise<{ code: number; stdout: string; stderr: string }>;
  witnessed(workload: Workload): Witnessed;
}
