/** Sites whose LANs all have one subnet. The witnesses are the addresses that servers see, and a capture at the provider. */
import { join } from 'node:path';
import type { Test } from 'tap';
import { addNamespaces } from '../../../ops/lab/namespaces.ts';
import { execIn } from '../../../ops/lab/process.ts';
import { applied } from '../scenes/barrier.ts';
import { started, TRAFFIC } from '../setup/offices.ts';
import { createSites } from './site.ts';

const SHOPS = ['python3', '-S', join(import.meta.dirname, 'shops.py')];

/** A network in both families. */
export const prefixes = (ipv4: string, ipv6: string) => ({
  networks: [`${ipv4}.0/24`, `${ipv6}::/64`],
  at: (host: number) => [`${ipv4}.${host}`, `${ipv6}::${host}`],
});
export type Prefixes = ReturnType<typeof prefixes>;

export const LAN = prefixes('192.168.1', 'fd00:1');
export const HQ = prefixes('10.91.1', 'fd91:1');
export const seen = (number: number) => prefixes(`10.201.${number}`, `fdc9:${number}`);
export const mapped = (real: Prefixes, to: Prefixes) =>
  real.networks.map((one, at) => `${one}=${to.networks[at]}`);

/** Like ufw: it forwards only between the LAN and the tunnels or the uplink, and drops invalid packets. NAT names the real network. */
export const FIREWALL = `echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter; nft 'table inet shop {
  chain routed { type filter hook forward priority 0; policy drop; ct state established,related accept; ct state invalid drop; ct status dnat accept;
    iifname lan0 oifname "arctun*" accept; iifname "arctun*" oifname lan0 accept; ip saddr 192.168.1.0/24 oifname wan0 accept; ip6 saddr fd00:1::/64 oifname wan0 accept; }
  chain hide { type nat hook postrouting priority 100; ip saddr 192.168.1.0/24 oifname wan0 masquerade; ip6 saddr fd00:1::/64 oifname wan0 masquerade; }; }'`;

/** The first name is the hub, with the networks `HQ`. */
export async function createShops(t: Test, names: readonly string[]) {
  const s = await createSites(t, Object.fromEntries(names.map((name) => [name, 'public'])), {
    echoes: false,
  });
  const { lab } = s;
  const namespaceOf = (host: string) => `${lab.prefix}-${host}`;
  const run = async (host: string, argv: readonly string[]) =>
    (await execIn(namespaceOf(host), argv, { timeout: 120_000 })).stdout;
  const sh = (host: string, script: string) => run(host, ['sh', '-ec', script]);
  /** Also on a host that the test has added. */
  const start = (host: string, argv: readonly string[]) =>
    started(lab.spawn('core', ['ip', 'netns', 'exec', namespaceOf(host), ...argv]));
  const configure = (host: string, device: string, lan: Prefixes, last: number, router?: number) =>
    sh(
      host,
      [
        `ip link set lo up; ip link set ${device} up; ip address flush dev ${device} scope global`,
        ...lan.at(last).map((one, at) => `ip address add ${one}/${at ? 64 : 24} dev ${device}`),
        ...(router ? lan.at(router).map((one) => `ip route replace default via ${one}`) : []),
      ].join('\n'),
    );
  const serve = (host: string, addresses: readonly string[]) =>
    start(host, [...TRAFFIC, 'serve', ...addresses]);
  const probe = async (host: string, addresses: readonly string[], seconds: number) =>
    JSON.parse(await run(host, [...TRAFFIC, 'probe', String(seconds), ...addresses]));

  return {
    ...s,
    sh,
    configure,
    serve,
    hostOf: (site: string) => s.lanOf(site).host,
    addHost: (host: string) =>
      addNamespaces({
        [namespaceOf(host)]: {
          'net.ipv4.ip_forward': '1',
          'net.ipv6.conf.all.forwarding': '1',
          'net.ipv6.conf.all.accept_dad': '0',
          'net.ipv6.conf.default.accept_dad': '0',
        },
      }),
    cable: (host: string, device: string, far: string, farDevice: string) =>
      sh(host, `ip link add ${device} type veth peer name ${farDevice} netns ${namespaceOf(far)}`),
    /** The gateway gets the first address, and the LAN's host the second. */
    async renumber(site: string, lan: Prefixes): Promise<void> {
      await configure(site, 'lan0', lan, 1);
      await configure(s.lanOf(site).host, 'eth0', lan, 2, 1);
    },
    checksInSoftware: (host: string, ...devices: string[]) => run(host, [...SHOPS, 'software', ...devices]),
    /** The branches are limited members. */
    async connect(
      sites: Record<string, readonly string[]>,
      more: Record<string, object> = {},
    ): Promise<void> {
      const hub = names[0];
      await s.call(hub, 'PUT', '/v1/cluster/admission', { invitation_required: true });
      for (const name of names.slice(1))
        await s.call(hub, 'PUT', `/v1/peers/${s.idOf(name)}`, { role: 'limited' });
      for (const [name, networks] of Object.entries(sites))
        await s.call(hub, 'POST', '/v1/sites', {
          name,
          gateway_ids: [s.idOf(name)],
          networks,
          ...more[name],
        });
      await s.call(hub, 'POST', '/v1/sites/connect');
      await applied(s.members);
    },
    /** The result gives the packets of these networks, or with readable payload, that the provider has seen. */
    async capture(...all: Prefixes[]) {
      const capture = await start('core', [...TRAFFIC, 'capture', ...all.flatMap((one) => one.networks)]);
      return () => capture.output().replace('ready\n', '');
    },
    /** The same for the packets that reach a host with a destination in these networks. */
    async strangers(host: string, device: string, ...all: Prefixes[]) {
      const capture = await start(host, [
        ...SHOPS,
        'strangers',
        device,
        ...all.flatMap((one) => one.networks),
      ]);
      return () => capture.output().replace('ready\n', '');
    },
    /** TCP, UDP and ping in both families. The server must see the client `as` these addresses. */
    async reaches(host: string, addresses: readonly string[], as: readonly string[]): Promise<void> {
      const answers = await probe(host, addresses, 40);
      const wanted = Object.keys(answers).map((name) => [
        name,
        name.startsWith('ping') ? 'answered' : as[Number(name.includes(':'))],
      ]);
      t.strictSame(answers, Object.fromEntries(wanted), `${host} reaches ${addresses[0]} as ${as[0]}`);
    },
    async misses(host: string, addresses: readonly string[]): Promise<void> {
      const answers = Object.entries(await probe(host, addresses, 1)).filter(([, answer]) => answer);
      t.strictSame(answers, [], `${host} does not reach ${addresses[0]}`);
    },
    /** @param mtu of the narrowest link; by default that of a tunnel */
    async getsErrors(host: string, addresses: readonly string[], mtu?: number): Promise<void> {
      const tunnel = Number(/mtu (\d+)/.exec(await sh(names[0], "ip link | grep 'arctun.*mtu'"))?.[1]);
      t.strictSame(
        JSON.parse(await run(host, [...SHOPS, 'errors', ...addresses])),
        addresses.map(() => ({ closed: 'ECONNREFUSED', mtu: mtu ?? tunnel, fragments: 'answered' })),
        `${host} gets the errors about ${addresses[0]}`,
      );
    },
  };
}
