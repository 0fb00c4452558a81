/**
 * The cluster that the wizard makes, and its traffic.
 *
 *   shop (NAT, with a standby) ══╗         ╔══ dr (the fallback exit, with a copy of the servers of hq)
 *                                ╠══ core ═╣
 *   depot (NAT) ═════════════════╝         ╚══ hq (two uplinks, the hub, the only full member)
 */

/** In the order that gives them the lab's networks. */
export const SITES = ['shop', 'hq', 'depot', 'dr'] as const;
export type Site = (typeof SITES)[number];

/** The third number of a site's LAN. */
export const LAN: Readonly<Record<Site, number>> = { shop: 1, hq: 3, depot: 5, dr: 6 };

export const LINES = ['hq/wan0', 'hq/wan1', 'shop/wan0', 'shop/wan1', 'depot/wan0', 'dr/wan0'] as const;
export const linesOf = (site: Site): string[] => LINES.filter((line) => line.startsWith(`${site}/`));
export const siteOf = (line: string): Site => line.split('/')[0] as Site;

export type Policy = 'direct' | 'reject';

/** An IPv4 and an IPv6 address. */
export type Addresses = readonly [string, string];
export const addressesAt = (site: Site, host: number): Addresses => [
  `10.91.${LAN[site]}.${host}`,
  `fd91:${LAN[site]}::${host}`,
];

export interface Service {
  readonly name: string;
  readonly entry: Site;
  /** The target, then the fallback. */
  readonly exits: readonly Site[];
  /** At the start. */
  readonly policy: Policy;
}

/** Clients at one address that talk to a server at another. Its port tells its packets from all others. */
export interface Workload {
  readonly name: string;
  readonly port: number;
  readonly from: Addresses;
  readonly to: Addresses;
  /** The hosts that have the server. */
  readonly servers: readonly Site[];
  /** More than one through the hub. */
  readonly services: readonly [Service, ...Service[]];
}

const service = (name: string, entry: Site, policy: Policy, ...exits: Site[]): Service => ({
  name,
  entry,
  exits,
  policy,
});

function workload(host: number, port: number, ...services: [Service, ...Service[]]): Workload {
  const [{ name, entry }] = services;
  const servers = services.at(-1)?.exits ?? [];
  const [from, to] = [addressesAt(entry, host), addressesAt(servers[0] as Site, host)];
  return { name, port, from, to, servers, services };
}

/** The clients of `web` and `pay` are the servers of `phones` and `tills`, so each pair has routes in both directions. */
export const WORKLOADS: readonly Workload[] = [
  workload(10, 7001, service('web', 'shop', 'direct', 'hq', 'dr')),
  workload(11, 7002, service('pay', 'shop', 'reject', 'hq', 'dr')),
  workload(10, 7003, service('phones', 'hq', 'direct', 'shop')),
  workload(11, 7004, service('tills', 'hq', 'reject', 'shop')),
  workload(12, 7005, service('stock', 'depot', 'reject', 'hq'), service('stock-on', 'hq', 'reject', 'shop')),
  workload(13, 7006, service('mail', 'depot', 'direct', 'hq')),
];

export const SERVICES: readonly Service[] = WORKLOADS.flatMap(({ services }) => services);

export const workloadOf = (name: string): Workload =>
  WORKLOADS.find(({ services }) => services.some((one) => one.name === name)) as Workload;
export const serviceNamed = (name: string): Service => SERVICES.find((one) => one.name === name) as Service;
export const endsOf = ({ entry, exits }: Service): Site[] => [entry, ...exits];
export const sitesOf = ({ services }: Workload): Site[] => [...new Set(services.flatMap(endsOf))];
export const routesOf = ({ to: [ipv4, ipv6] }: Workload) =>
  [`${ipv4}/32`, `${ipv6}/128`].map((dest_cidr) => ({ priority: 100, dest_cidr }));
