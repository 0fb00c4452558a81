/**
 * NAT routers as hosts of their own, between a site's gateway and `core`:
 *
 *   a wan0 --- a-router up0 [--- a-carrier up0] --- core
 *
 * The lines of nat.ts share one conntrack table, which translates a packet only once. Hole punching needs a table at each end.
 */
import { ipBatch } from './namespaces.ts';
import {
  type HostPlan,
  type LabHost,
  type LabInterface,
  providerDevice,
  type TopologyPlan,
} from './topology.ts';

/** Every kind drops unsolicited packets, and none has a hairpin. Only `ipv6` forwards IPv6. */
export type Router =
  /** Keeps the source port. */
  | 'ordinary'
  /** An ordinary router behind a carrier's NAT of the same kind. */
  | 'carrier'
  /** Draws a port for each destination. */
  | 'random'
  /** Random ports for IPv4, and a stateful firewall for IPv6. */
  | 'ipv6'
  /** Shares the router of an earlier site, which forwards between the two. */
  | { readonly beside: string };

export type Routers = Readonly<Record<string, Router>>;

/** The first two bytes of the network above each layer: RFC 2544 and RFC 6598. */
const [PUBLIC, SHARED] = ['198.18', '100.64'];

/** The hosts of a site's line, from the inside out. */
function layersOf(site: string, router: Router): string[] {
  if (typeof router === 'object') return [];
  return router === 'carrier' ? [`${site}-router`, `${site}-carrier`] : [`${site}-router`];
}

/** Moves the core's end of a line to `host`, with the routes that lead over it. */
function handOver(plan: TopologyPlan, device: string, host: string): TopologyPlan {
  const end = plan.hosts.find(({ name }) => name === 'core')?.interfaces.find(({ name }) => name === device);
  if (end === undefined) throw new Error('only a site can have a router');
  const neighbors = [end.ipv4, end.ipv6].map((address) => `via ${address.replace(/\d+$/, '1')}`);
  const change = (one: HostPlan): HostPlan => {
    if (one.name === host) return { ...one, interfaces: [...one.interfaces, end] };
    if (one.name !== 'core') return one;
    const routes = one.routes.filter((route) => !neighbors.some((via) => route.endsWith(via)));
    return { ...one, interfaces: one.interfaces.filter((other) => other !== end), routes };
  };
  return {
    hosts: plan.hosts.map(change),
    links: plan.links.map(({ ends: [near, far] }) => ({
      ends: [near, far.host === 'core' && far.name === device ? { host, name: device } : far],
    })),
  };
}

function extendCore(
  plan: TopologyPlan,
  interfaces: readonly LabInterface[],
  routes: readonly string[],
): TopologyPlan {
  const extend = (core: HostPlan): HostPlan => ({
    ...core,
    interfaces: [...core.interfaces, ...interfaces],
    routes: [...core.routes, ...routes],
  });
  return { ...plan, hosts: plan.hosts.map((one) => (one.name === 'core' ? extend(one) : one)) };
}

/** Puts the routers into the first line of their sites. The core's device for a site keeps its name. */
export function planRouters(bare: TopologyPlan, agents: readonly string[], routers: Routers): TopologyPlan {
  // As on the Internet, a packet to a private address gets no answer.
  let plan = extendCore(bare, [], ['blackhole 0.0.0.0/0', 'blackhole ::/0']);
  for (const [site, router] of Object.entries(routers)) {
    const index = agents.indexOf(site);
    const device = providerDevice(index, 0);
    if (typeof router === 'object') plan = handOver(plan, device, `${router.beside}-router`);
    const inside = bare.hosts.find(({ name }) => name === site)?.interfaces[0]?.ipv6.replace(/\d+$/, '/64');
    for (const [layer, host] of layersOf(site, router).entries()) {
      const at = (last: number, name: string): LabInterface => ({
        name,
        ipv4: `${router === 'carrier' && layer === 0 ? SHARED : PUBLIC}.${index}.${last}`,
        ipv6: `2001:db8:${index}:${layer}::${last}`,
      });
      const [own, provider] = [at(1, 'up0'), at(254, device)];
      const routes = [`default via ${provider.ipv4}`, `default via ${provider.ipv6}`];
      const hosts = [...plan.hosts, { name: host, forwards: true, interfaces: [own], routes }];
      plan = handOver({ ...plan, hosts }, device, host);
      plan = extendCore(plan, [provider], router === 'ipv6' ? [`${inside} via ${own.ipv6}`] : []);
      const ends = [
        { host, name: own.name },
        { host: 'core', name: device },
      ] as const;
      plan = { ...plan, links: [...plan.links, { ends }] };
    }
  }
  return plan;
}

/**
 * The chain `own` drops a packet to the router before conntrack confirms it. Otherwise a peer's early packet would take the
 * port, and the site's own packet to that peer would get another one.
 */
const rulesetOf = (router: Router): string => `table inet router {
  chain outward { type nat hook postrouting priority srcnat
    oifname up0 meta nfproto ipv4 masquerade ${router === 'random' || router === 'ipv6' ? 'fully-random' : ''}
  }
  chain own { type filter hook input priority filter; meta l4proto != ipv6-icmp drop; }
  chain across { type filter hook forward priority filter
    ${router === 'ipv6' ? '' : 'meta nfproto ipv6 drop'}
    ct state invalid drop
    iifname up0 ct state != { established, related } drop
  }
}`;

interface Hosts {
  readonly hosts: readonly LabHost[];
  host(name: string): LabHost;
  exec(host: string, argv: readonly string[]): Promise<unknown>;
}

export async function startRouters(lab: Hosts, routers: Routers): Promise<void> {
  const started = Object.entries(routers).flatMap(([site, router]) =>
    layersOf(site, router).map((host) => lab.exec(host, ['nft', rulesetOf(router)])),
  );
  await Promise.all(started);
}

/** The NAT that has the site's public address. */
const outermostOf = (lab: Hosts, site: string) =>
  lab.hosts.find(({ name }) => name === `${site}-carrier`) ?? lab.host(`${site}-router`);

/** The site's NAT loses its mappings, as in a restart. */
export async function forgetMappings(lab: Hosts, site: string): Promise<void> {
  await lab.exec(outermostOf(lab, site).name, ['conntrack', '-F']);
}

/** The site's NAT gets another public IPv4 address, and the former one is dead. A lab can do so once for each site. */
export async function changeAddress(lab: Hosts, site: string): Promise<void> {
  const { namespace, address } = outermostOf(lab, site);
  const inNetwork = (last: string) => address.ipv4.replace(/\d+$/, last);
  await ipBatch(
    [
      `address delete ${address.ipv4}/24 dev up0`,
      `address add ${inNetwork('2')}/24 dev up0`,
      `route replace default via ${inNetwork('254')}`,
    ],
    namespace,
  );
  await forgetMappings(lab, site);
}
