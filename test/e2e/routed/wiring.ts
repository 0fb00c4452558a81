/** Builds a company's offices in a lab. Its provider routes no private network. */
import { createLab, type Lab } from '../../../ops/lab/lab.ts';
import { addNamespaces } from '../../../ops/lab/namespaces.ts';
import { execIn } from '../../../ops/lab/process.ts';
import {
  addressIn,
  type Company,
  type Family,
  gatewayOf,
  hostIn,
  hostsOf,
  lengthOf,
  networkOf,
  networksOf,
  type Office,
  type Segment,
} from './offices.ts';

export const SERVER_PORT = 7000;
/** The gateway publishes its container's server there. */
export const PUBLISHED_PORT = 7001;

const BOTH = [4, 6] as const;
const ROUTER = {
  'net.ipv4.ip_forward': '1',
  'net.ipv6.conf.all.forwarding': '1',
  'net.ipv6.conf.all.accept_dad': '0',
  'net.ipv6.conf.default.accept_dad': '0',
};

/** The lab's own LAN hosts stay unused, and have other names. */
export const namespaceOf = (lab: Lab, host: string): string =>
  `${lab.prefix}-${host.includes('-') ? `of-${host}` : host}`;
const routerOf = (office: Office): string => (office.isBesideRouter ? `${office.name}-router` : office.name);
const ip = (family: Family): string => (family === 4 ? 'ip' : 'ip6');
const nft = (table: string, chains: Readonly<Record<string, readonly string[]>>): string =>
  `nft 'table inet ${table} { ${Object.entries(chains)
    .map(
      ([hook, rules], at) => `chain c${at} { type ${hook}; ${rules.map((rule) => `${rule}; `).join('')}}; `,
    )
    .join('')}}'`;

/** Each host's commands. The links come first, because they need only the namespaces. */
function createScripts(lab: Lab) {
  const phases = { links: new Map<string, string[]>(), rest: new Map<string, string[]>() };
  const adder =
    (phase: Map<string, string[]>) =>
    (host: string, ...lines: readonly string[]) =>
      void phase.set(host, [...(phase.get(host) ?? []), ...lines]);
  const first = adder(phases.links);
  return {
    first,
    on: adder(phases.rest),
    cable: (host: string, device: string, far: string, farDevice: string) =>
      first(host, `ip link add ${device} type veth peer name ${farDevice} netns ${namespaceOf(lab, far)}`),
    async run(): Promise<void> {
      for (const phase of Object.values(phases))
        for (const [host, lines] of phase)
          await execIn(namespaceOf(lab, host), ['sh', '-ec', lines.join('\n')], {});
    },
  };
}

function wireOffice(lab: Lab, office: Office, company: Company, scripts: ReturnType<typeof createScripts>) {
  const { first, on, cable } = scripts;
  const [gateway, router] = [office.name, routerOf(office)];
  const at = (segment: Segment, host: number) => (family: Family) => addressIn(office, segment, family, host);
  const configure = (host: string, device: string, address: (family: Family) => string) =>
    on(
      host,
      `ip link set lo up; ip link set ${device} up`,
      ...BOTH.map((family) => `ip address add ${address(family)}/${lengthOf(family)} dev ${device}`),
    );
  const routeAll = (host: string, via: (family: Family) => string) =>
    on(host, ...BOTH.map((family) => `ip route add default via ${via(family)}`));
  function attach(segment: Segment, to: string, device: string): void {
    const { name, address } = hostIn(office, segment);
    cable(to, `${device}p`, name, 'eth0');
    on(to, `ip link add ${device} type bridge; ip link set ${device}p up master ${device}`);
    configure(to, device, at(segment, 1));
    configure(name, 'eth0', address);
    routeAll(name, at(segment, 1));
  }
  const has = (segment: Segment) => office.segments.includes(segment);
  const far = company.offices.filter((one) => one !== office).flatMap((one) => networksOf(one, BOTH));
  const own = gatewayOf(office).address;

  first(gateway, 'ip link del lan0');
  attach('lan', router, 'lan0');
  if (office.isBesideRouter) {
    const { ipv4, ipv6 } = lab.host(gateway).address;
    const uplink = (family: Family) => (family === 4 ? ipv4 : ipv6);
    first(gateway, `ip link set wan0 netns ${namespaceOf(lab, router)}`);
    configure(router, 'wan0', uplink);
    routeAll(router, (family) => uplink(family).replace(/1$/, '254'));
    cable(gateway, 'lan0', router, 'lan0g');
    configure(gateway, 'lan0', own);
    routeAll(gateway, at('lan', 1));
    on(
      router,
      'ip link set lan0g up master lan0',
      ...far.map((cidr) => `ip route add ${cidr} via ${own(cidr.includes(':') ? 6 : 4)}`),
      nft('forwards', { 'nat hook prerouting priority dstnat': [`ip daddr ${ipv4} dnat ip to ${own(4)}`] }),
    );
  }
  if (has('vlan')) attach('vlan', router, 'vlan20');
  if (has('inner')) {
    attach('inner', hostIn(office, 'lan').name, 'floor2');
    on(
      router,
      ...BOTH.map((one) => `ip route add ${networkOf(office, 'inner', one)} via ${at('lan', 2)(one)}`),
    );
  }
  const translate = (table: string, priority: number, rule: (family: Family) => string) => {
    const rules = BOTH.map(rule);
    on(
      gateway,
      nft(table, {
        [`nat hook prerouting priority ${priority}`]: rules,
        [`nat hook output priority ${priority}`]: rules,
      }),
    );
  };
  if (has('containers')) {
    attach('containers', gateway, 'docker0');
    const rules = BOTH.map(
      (family) =>
        `${ip(family)} saddr ${networkOf(office, 'containers', family)} oifname != docker0 masquerade`,
    );
    on(gateway, nft('docker', { 'nat hook postrouting priority srcnat': rules }));
    translate('published', -100, (family) => {
      const container = family === 4 ? at('containers', 2)(4) : `[${at('containers', 2)(6)}]`;
      return `${ip(family)} daddr ${own(family)} meta l4proto { tcp, udp } th dport ${PUBLISHED_PORT} dnat ${ip(family)} to ${container}:${SERVER_PORT}`;
    });
  }
  // The recipe of nat.md.
  if (has('alias')) {
    on(gateway, ...BOTH.map((family) => `ip route add ${networkOf(office, 'alias', family)} dev lan0`));
    translate(
      'alias',
      -99,
      (one) => `${ip(one)} daddr ${at('alias', 2)(one)} dnat ${ip(one)} to ${at('lan', 2)(one)}`,
    );
  }
  if (office.masqueradesUplink)
    on(router, nft('uplink', { 'nat hook postrouting priority srcnat': ['oifname wan0 masquerade'] }));
  if (office.hasFirewall)
    on(
      gateway,
      'echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter',
      nft('firewall', {
        'filter hook forward priority filter; policy drop': [
          'ct state established,related accept',
          'ct state invalid drop',
          'ct status dnat accept',
          'iifname != wan0 accept',
        ],
      }),
    );
}

/** A cable from each branch's gateway to the hub's stands for a VPN. Its ends have the gateways' LAN addresses. */
function wireVpn({ offices }: Company, { on, cable }: ReturnType<typeof createScripts>): void {
  const [hub, ...branches] = offices as [Office, ...Office[]];
  for (const branch of branches) {
    const device = `vpn${branch.number}`;
    cable(hub.name, device, branch.name, device);
    for (const [near, far, reached] of [
      [hub, branch, [branch]],
      [branch, hub, offices.filter((one) => one !== branch)],
    ] as const)
      on(
        near.name,
        `ip link set ${device} up; ip address add fe80::${near.number}/64 dev ${device}`,
        ...BOTH.map((family) => `ip address add ${gatewayOf(near).address(family)} dev ${device}`),
        ...reached.flatMap((office) => [
          ...networksOf(office, [4]).map(
            (cidr) => `ip route add ${cidr} via ${gatewayOf(far).address(4)} dev ${device} onlink`,
          ),
          ...networksOf(office, [6]).map(
            (cidr) => `ip route add ${cidr} via fe80::${far.number} dev ${device}`,
          ),
        ]),
      );
  }
}

export async function buildOffices(
  t: { teardown(end: () => unknown): void },
  company: Company,
  line: 'routed' | 'none',
): Promise<Lab> {
  const { offices } = company;
  const lab = await createLab({ sites: true, agents: offices.map(({ name }) => name) });
  t.teardown(() => lab.destroy());
  const added = offices
    .flatMap((office) => [routerOf(office), ...hostsOf(office).map(({ name }) => name)])
    .filter((name) => !offices.some((office) => office.name === name));
  await addNamespaces(Object.fromEntries(added.map((name) => [namespaceOf(lab, name), ROUTER])));
  const scripts = createScripts(lab);
  for (const office of offices) {
    wireOffice(lab, office, company, scripts);
    scripts.on('core', ...BOTH.map((family) => `ip route del ${networkOf(office, 'lan', family)}`));
  }
  scripts.on('core', 'ip route add blackhole 10.0.0.0/8; ip route add blackhole fd00::/8');
  if (line === 'routed') wireVpn(company, scripts);
  await scripts.run();
  return lab;
}
