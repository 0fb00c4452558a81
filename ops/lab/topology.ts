/**
 * The lab's wiring as plain data.
 *
 *   client eth0 --- lan0 entry wan0 === wan0 exit lan0 --- eth0 server          two agents
 *   ... entry wan0 === core === wan0 exit ...,  third wan0 === core, ...        more than two
 *
 * Every link has an IPv4 and an IPv6 network of its own. All addresses are private to the namespaces.
 */

export interface LabInterface {
  readonly name: string;
  readonly ipv4: string;
  readonly ipv6: string;
}

export interface LabHost {
  readonly name: string;
  readonly namespace: string;
  readonly directory: string;
  /** The interface towards the wide area, or the only one. */
  readonly address: LabInterface;
  readonly interfaces: readonly LabInterface[];
}

export interface HostPlan {
  readonly name: string;
  readonly forwards: boolean;
  readonly interfaces: readonly LabInterface[];
  /** As `ip route add` takes them. */
  readonly routes: readonly string[];
}

export interface LinkPlan {
  readonly ends: readonly [
    { readonly host: string; readonly name: string },
    { readonly host: string; readonly name: string },
  ];
}

export interface TopologyPlan {
  readonly hosts: readonly HostPlan[];
  readonly links: readonly LinkPlan[];
}

export const CLIENT_NETWORK = { ipv4: '10.91.1.0/24', ipv6: 'fd91:1::/64' } as const;
export const SERVER_NETWORK = { ipv4: '10.91.3.0/24', ipv6: 'fd91:3::/64' } as const;

function at(network: number, host: number, name: string): LabInterface {
  return { name, ipv4: `10.91.${network}.${host}`, ipv6: `fd91:${network}::${host}` };
}

function defaultVia(gateway: LabInterface): string[] {
  return [`default via ${gateway.ipv4}`, `default via ${gateway.ipv6}`];
}

function routeVia(
  network: { readonly ipv4: string; readonly ipv6: string },
  gateway: LabInterface,
): string[] {
  return [`${network.ipv4} via ${gateway.ipv4}`, `${network.ipv6} via ${gateway.ipv6}`];
}

/** The core's end of the line `wan0`, `wan1`, ... of the agent with this index. */
export const providerDevice = (index: number, line: number): string =>
  `wan${index}${line === 0 ? '' : `-${line}`}`;

/** The host behind an agent's `lan0`. */
export const lanHostOf = (agents: readonly string[], agent: string): string =>
  ['client', 'server'][agents.indexOf(agent)] ?? `${agent}-lan`;

/**
 * The first agent is the client's gateway, the second the server's; further ones stand on the wide area only.
 * As `sites`, even two agents meet at the core, and each further one has a LAN too: 10.91.5.0/24, 10.91.6.0/24, ...
 * A site may have several `uplinks`. Each has a default route, and that of `wan0` wins.
 */
export function planTopology(
  agents: readonly string[],
  sites = false,
  uplinks: (agent: string) => number = () => 1,
): TopologyPlan {
  const [entry, exit] = agents;
  if (entry === undefined || exit === undefined) throw new Error('a lab needs at least two agents');
  const maxSites = agents.some((agent) => uplinks(agent) > 1) ? 16 : 64;
  if (agents.length > (sites ? maxSites : 200))
    throw new Error('a lab has addresses for 200 agents or 64 sites, or 16 sites with several uplinks');

  const client = at(1, 2, 'eth0');
  const server = at(3, 2, 'eth0');
  const entryLan = at(1, 1, 'lan0');
  const exitLan = at(3, 1, 'lan0');
  const ends: HostPlan[] = [
    { name: 'client', forwards: false, interfaces: [client], routes: defaultVia(entryLan) },
    { name: 'server', forwards: false, interfaces: [server], routes: defaultVia(exitLan) },
  ];
  const links: LinkPlan[] = [
    {
      ends: [
        { host: 'client', name: 'eth0' },
        { host: entry, name: 'lan0' },
      ],
    },
    {
      ends: [
        { host: 'server', name: 'eth0' },
        { host: exit, name: 'lan0' },
      ],
    },
  ];

  if (agents.length === 2 && !sites) {
    const near = at(2, 1, 'wan0');
    const far = at(2, 2, 'wan0');
    return {
      hosts: [
        ...ends,
        { name: entry, forwards: true, interfaces: [near, entryLan], routes: defaultVia(far) },
        // No default route here: an address that nobody has is refused at once instead of going round in circles.
        { name: exit, forwards: true, interfaces: [far, exitLan], routes: routeVia(CLIENT_NETWORK, near) },
      ],
      links: [
        ...links,
        {
          ends: [
            { host: entry, name: 'wan0' },
            { host: exit, name: 'wan0' },
          ],
        },
      ],
    };
  }

  const wanOf = (index: number, line = 0): LabInterface => at(20 + 20 * line + index, 1, `wan${line}`);
  const gatewayOf = (index: number, line: number): LabInterface =>
    at(20 + 20 * line + index, 254, providerDevice(index, line));
  const linesOf = (agent: string): number[] => [...Array(uplinks(agent)).keys()];
  const lans = [[entryLan], [exitLan]];
  const routes = [...routeVia(CLIENT_NETWORK, wanOf(0)), ...routeVia(SERVER_NETWORK, wanOf(1))];
  for (const agent of sites ? agents.slice(2) : []) {
    const index = agents.indexOf(agent);
    // The lines have the networks from 20 on.
    const [name, network] = [lanHostOf(agents, agent), (index < 16 ? 3 : 100) + index];
    const gateway = at(network, 1, 'lan0');
    lans.push([gateway]);
    ends.push({ name, forwards: false, interfaces: [at(network, 2, 'eth0')], routes: defaultVia(gateway) });
    links.push({
      ends: [
        { host: name, name: 'eth0' },
        { host: agent, name: 'lan0' },
      ],
    });
    routes.push(...routeVia({ ipv4: `10.91.${network}.0/24`, ipv6: `fd91:${network}::/64` }, wanOf(index)));
  }
  const hosts = agents.map((name, index): HostPlan => {
    const interfaces = [...linesOf(name).map((line) => wanOf(index, line)), ...(lans[index] ?? [])];
    const defaults = linesOf(name).flatMap((line) =>
      defaultVia(gatewayOf(index, line)).map((route) =>
        line === 0 ? route : `${route} metric ${2_000 + line}`,
      ),
    );
    return { name, forwards: true, interfaces, routes: defaults };
  });
  const core: HostPlan = {
    name: 'core',
    forwards: true,
    interfaces: agents.flatMap((name, index) => linesOf(name).map((line) => gatewayOf(index, line))),
    routes,
  };
  const spokes = agents.flatMap((host, index) =>
    linesOf(host).map(
      (line): LinkPlan => ({
        ends: [
          { host, name: `wan${line}` },
          { host: 'core', name: providerDevice(index, line) },
        ],
      }),
    ),
  );
  return { hosts: [...ends, ...hosts, core], links: [...links, ...spokes] };
}
