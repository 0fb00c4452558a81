/**
 * The cluster that the wizard makes, and questions about any plan.
 *
 *   shop (NAT, with a standby) ══╗         ╔══ dr (the fallback exit, with a copy of the servers of hq)
 *                                ╠══ core ═╣
 *   depot (NAT) ═════════════════╝         ╚══ hq (two uplinks, the hub, the only full member)
 */
import type { Addresses, Line, Plan, Policy, Service, Site, Workload } from './contract.ts';

export const HUB: Site = 'hq';

export const addressesAt = (
  { lan }: Pick<Plan, 'lan'>,
  site: Site,
  host: number,
  inVlan = false,
): Addresses => [
  `10.${inVlan ? 92 : 91}.${lan[site]}.${host}`,
  `fd${inVlan ? 92 : 91}:${lan[site]}::${host}`,
];
export const vlanOf = ({ lan }: Plan, site: Site): Addresses => [
  `10.92.${lan[site]}.0/24`,
  `fd92:${lan[site]}::/64`,
];
export const networksOf = (plan: Plan, site: Site, withVlan = plan.vlans?.[site] === 'listed'): string[] => [
  `10.91.${plan.lan[site]}.0/24`,
  `fd91:${plan.lan[site]}::/64`,
  ...(withVlan ? vlanOf(plan, site) : []),
];

/** The address or the network as the hosts of the site have it. */
export const realAt = ({ lan, mapped }: Plan, site: Site, seen: string): string =>
  mapped?.includes(site)
    ? seen.replace(`10.91.${lan[site]}.`, '192.168.1.').replace(`fd91:${lan[site]}:`, 'fd00:1:')
    : seen;

export const service = (name: string, entry: Site, policy: Policy, ...exits: Site[]): Service => ({
  name,
  entry,
  exits,
  policy,
});

export function workload(
  plan: Pick<Plan, 'lan'>,
  host: number,
  port: number,
  ...services: [Service, ...Service[]]
): Workload {
  const [{ name, entry }] = services;
  const servers = services.at(-1)?.exits ?? [];
  const [from, to] = [addressesAt(plan, entry, host), addressesAt(plan, servers[0] as Site, host)];
  return { name, port, from, to, servers, services };
}

const lan = { shop: 1, hq: 3, depot: 5, dr: 6 };

export const WIZARD_PLAN: Plan = {
  // In the order that gives them the lab's networks.
  sites: ['shop', 'hq', 'depot', 'dr'],
  lan,
  lines: ['hq/wan0', 'hq/wan1', 'shop/wan0', 'shop/wan1', 'depot/wan0', 'dr/wan0'],
  standby: ['shop/wan1'],
  behindNat: ['shop', 'depot'],
  // The clients of `web` and `pay` are the servers of `phones` and `tills`, so each pair has routes in both directions.
  workloads: [
    workload({ lan }, 10, 7001, service('web', 'shop', 'direct', 'hq', 'dr')),
    workload({ lan }, 11, 7002, service('pay', 'shop', 'reject', 'hq', 'dr')),
    workload({ lan }, 10, 7003, service('phones', 'hq', 'direct', 'shop')),
    workload({ lan }, 11, 7004, service('tills', 'hq', 'reject', 'shop')),
    workload(
      { lan },
      12,
      7005,
      service('stock', 'depot', 'reject', 'hq'),
      service('stock-on', 'hq', 'reject', 'shop'),
    ),
    {
      ...workload({ lan }, 13, 7006, service('mail', 'depot', 'direct', 'hq')),
      block: { routes: ['10.91.3.12/30', 'fd91:3::10/126'], half: ['10.91.3.12/31', 'fd91:3::12/127'] },
    },
  ],
};

export const siteOf = (line: Line): Site => line.split('/')[0] as Site;
export const deviceOf = (line: Line): string => line.split('/')[1] as string;
export const linesOf = ({ lines }: Plan, site: Site): Line[] => lines.filter((line) => siteOf(line) === site);
export const activeLinesOf = (plan: Plan, site: Site): Line[] =>
  linesOf(plan, site).filter((line) => !plan.standby.includes(line));
export const hasStandby = ({ standby }: Plan, site: Site): boolean =>
  standby.some((line) => siteOf(line) === site);
/** The sites that have declared uplinks. */
export const multihomed = (plan: Plan): Site[] => plan.sites.filter((site) => linesOf(plan, site).length > 1);

/** All services that may carry the workload. */
export const carriersOf = ({ services, detours = [] }: Workload): Service[] => [...services, ...detours];
export const servicesOf = ({ workloads }: Plan): Service[] => [
  ...new Map(workloads.flatMap(({ services }) => services).map((one) => [one.name, one])).values(),
];
export const serviceNamed = (plan: Plan, name: string) =>
  servicesOf(plan).find((one) => one.name === name) as Service;
export const workloadsOf = ({ workloads }: Plan, name: string): Workload[] =>
  workloads.filter((workload) => carriersOf(workload).some((one) => one.name === name));
/** Questions about a service use the addresses of its first workload. */
export const workloadOf = ({ workloads }: Plan, name: string) =>
  workloads.find(({ services }) => services.some((one) => one.name === name)) as Workload;

export interface Hop {
  readonly service: Service;
  readonly exit: Site;
}

/** Every way that the workload may take, and every beginning of one. None passes a site twice. */
export function waysOf(workload: Workload, before: readonly Hop[] = []): (readonly Hop[])[] {
  const site = before.at(-1)?.exit ?? workload.services[0].entry;
  return carriersOf(workload)
    .filter(({ entry }) => entry === site)
    .flatMap((service) => service.exits.map((exit) => ({ service, exit })))
    .filter(({ exit }) => !before.some(({ service }) => service.entry === exit))
    .flatMap((hop) => [[...before, hop], ...waysOf(workload, [...before, hop])]);
}
/** The hub's services that carry some traffic of this service on. */
export const onwardOf = (plan: Plan, name: string): Service[] =>
  workloadsOf(plan, name)
    .flatMap((workload) => waysOf(workload))
    .filter((way) => way.slice(0, -1).some(({ service }) => service.name === name))
    .map((way) => (way.at(-1) as Hop).service);
export const endsOf = ({ entry, exits }: Service): Site[] => [entry, ...exits];
export const sitesOf = (workload: Workload): Site[] => [...new Set(carriersOf(workload).flatMap(endsOf))];
export const isFullMember = ({ layout }: Plan, site: Site): boolean =>
  site === HUB || site === layout?.standby;
export const enteringAt = (plan: Plan, site: Site) => servicesOf(plan).filter(({ entry }) => entry === site);
/** The sites at the other end of a service. */
export const partnersOf = (plan: Plan, site: Site): Site[] => [
  ...new Set(
    servicesOf(plan).flatMap(({ entry, exits }) =>
      entry === site ? exits : exits.includes(site) ? entry : [],
    ),
  ),
];
/** Linked branches take the hub's word about each other, so neither has to notice that the other is silent. */
export const areLinked = ({ layout }: Plan, ...sites: Site[]): boolean =>
  sites.every((site) => layout?.link.includes(site));
export const routesOf = ({ to: [ipv4, ipv6], block }: Workload) =>
  (block?.routes ?? [`${ipv4}/32`, `${ipv6}/128`]).map((dest_cidr) => ({ priority: 100, dest_cidr }));
