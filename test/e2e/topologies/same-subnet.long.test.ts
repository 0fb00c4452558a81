/** Mapped networks in the other layouts. */
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { createShops, FIREWALL, HQ, LAN, mapped, prefixes, seen } from './shops.ts';
import { within } from './site.ts';

const OPTIONS = { timeout: 400_000 };
const INTERNET = ['203.0.113.9', '2001:db8:77::9'];
const uplinkOf = (s, site: string) => [s.lab.host(site).address.ipv4, s.lab.host(site).address.ipv6];

async function update(s, site: string, ...flags: string[]): Promise<string> {
  const { code, stderr } = await s.arctic('hq', 'sites', 'update', site, ...flags, '--yes');
  if (code !== 0) throw new Error(stderr);
  await applied(s.members);
  return stderr;
}

t.test('the first shop keeps the subnet, and the second stands beside its router', OPTIONS, async (t) => {
  const s = await createShops(t, ['hq', 'shop1', 'shop2']);
  const [server, first, second] = s.names.map(s.hostOf);
  const [ONE, TWO] = [seen(1), seen(2)];
  const line = prefixes('10.91.22', 'fd91:22');
  await s.renumber('shop1', LAN);
  await s.addHost('router');
  await s.sh('shop2', `ip link del lan0; ip link set wan0 netns ${s.lab.prefix}-router`);
  await s.configure('router', 'wan0', line, 1, 254);
  await s.cable('router', 'port1', 'shop2', 'wan0');
  await s.cable('router', 'port2', second, 'eth0');
  await s.sh(
    'router',
    'ip link add lan0 type bridge; ip link set port1 up master lan0; ip link set port2 up master lan0',
  );
  await s.configure('router', 'lan0', LAN, 1);
  await s.configure('shop2', 'wan0', LAN, 10, 1);
  await s.configure(second, 'eth0', LAN, 2, 1);
  await s.sh(
    'router',
    `${[HQ, ONE].flatMap(({ networks }) => networks.map((one, at) => `ip route add ${one} via ${LAN.at(10)[at]}`)).join('\n')}
     nft 'table inet modem { chain hide { type nat hook postrouting priority 100; oifname wan0 masquerade; }
       chain ports { type nat hook prerouting priority -100; ip daddr ${line.at(1)[0]} dnat ip to ${LAN.at(10)[0]}; }; }'`,
  );
  await Promise.all([s.serve(server, HQ.at(2)), s.serve(first, LAN.at(2)), s.serve(second, LAN.at(2))]);
  await s.connect({ hq: HQ.networks, shop1: LAN.networks, shop2: mapped(LAN, TWO) });
  const leaked = await s.capture(HQ, LAN, ONE, TWO);

  await Promise.all([
    s.reaches(first, HQ.at(2), LAN.at(2)),
    s.reaches(second, HQ.at(2), TWO.at(2)),
    s.reaches('shop2', HQ.at(2), TWO.at(10)),
    s.reaches('shop2', LAN.at(2), LAN.at(10)),
    ...[LAN.at(2), TWO.at(2)].map((till) => s.reaches(server, till, HQ.at(2))),
  ]);
  await Promise.all([s.getsErrors(second, HQ.at(2)), s.getsErrors(server, TWO.at(2))]);
  const arrived = await s.strangers(second, 'eth0', { networks: ['192.168.1.2/32'] });
  await s.misses(first, TWO.at(2));
  t.equal(arrived(), '', 'the first shop cannot pose as a neighbor in the second');
  t.strictSame(await Promise.all(s.names.map(s.complaints)), [[], [], []]);

  await s.arctic('hq', 'access', 'deny', '--from', 'shop1', '--to', 'hq', '--yes');
  await applied(s.members);
  await Promise.all([
    s.misses(first, HQ.at(2)),
    s.reaches(second, HQ.at(2), TWO.at(2)),
    s.reaches('shop2', HQ.at(2), TWO.at(10)),
  ]);
  await s.arctic('hq', 'access', 'delete', '1', '--yes');

  await update(s, 'shop1', '--networks', mapped(LAN, ONE).join());
  await Promise.all([s.reaches(first, TWO.at(2), ONE.at(2)), s.reaches(second, ONE.at(2), TWO.at(2))]);
  await update(s, 'shop1', '--networks', LAN.networks.join());
  await s.reaches(first, HQ.at(2), LAN.at(2));
  t.notMatch(
    await s.sh('shop1', 'ip address; ip route; ip -6 route; nft list ruleset'),
    /metric 4101|map_in/,
    'nothing is left',
  );
  // The hub tries the address that the second shop's agent has on its uplink.
  t.equal(
    leaked().replaceAll(/^wan0 10\.91\.20\.1 192\.168\.1\.10 .*\n/gm, ''),
    '',
    'the provider sees no host of a site',
  );
});

t.test('a firm with the subnet of the head office sees it under a second prefix', OPTIONS, async (t) => {
  const s = await createShops(t, ['hq', 'acme', 'paris']);
  const [server, clerk, parisian] = s.names.map(s.hostOf);
  const [ACME, SECOND, PARIS] = [seen(2), seen(9), prefixes('10.91.5', 'fd91:5')];
  await s.renumber('acme', HQ);
  await Promise.all([s.serve(server, HQ.at(2)), s.serve(clerk, HQ.at(2)), s.serve(parisian, PARIS.at(2))]);
  await s.connect({ hq: HQ.networks, acme: mapped(HQ, ACME), paris: PARIS.networks });
  const leaked = await s.capture(HQ, ACME, SECOND, PARIS);
  t.match(
    await update(s, 'acme', '--networks', mapped(HQ, ACME).join()),
    'sites update hq --add-networks 10.91.1.0/24=10.201.1.0/24',
  );
  await update(s, 'hq', '--add-networks', mapped(HQ, SECOND).join());

  await Promise.all([
    s.reaches(clerk, SECOND.at(2), ACME.at(2)),
    s.reaches('acme', SECOND.at(2), ACME.at(1)),
    s.reaches('acme', HQ.at(2), HQ.at(1)),
    s.reaches(server, ACME.at(2), SECOND.at(2)),
    s.reaches('hq', ACME.at(2), SECOND.at(1)),
    s.reaches(clerk, PARIS.at(2), ACME.at(2)),
    s.reaches(parisian, HQ.at(2), PARIS.at(2)),
    s.reaches(server, PARIS.at(2), HQ.at(2)),
    s.reaches('hq', PARIS.at(2), HQ.at(1)),
  ]);
  await Promise.all([
    s.getsErrors(clerk, SECOND.at(2)),
    s.getsErrors(server, ACME.at(2)),
    s.misses(parisian, SECOND.at(2)),
  ]);
  t.strictSame(await Promise.all(s.names.map(s.complaints)), [[], [], []]);
  await s.arctic('hq', 'access', 'deny', '--from', 'acme', '--to', HQ.at(2).join(), '--yes');
  await applied(s.members);
  await s.misses(clerk, SECOND.at(2));
  t.equal(leaked(), '', 'the provider sees no address of a site');
});

t.test("a shop's internet traffic", OPTIONS, async (t) => {
  const s = await createShops(t, ['hq', 'shop']);
  const [server, till] = s.names.map(s.hostOf);
  const SEEN = seen(2);
  await s.renumber('shop', LAN);
  await s.sh('shop', FIREWALL);
  await s.sh(
    'shop',
    `nft 'table inet ports { chain published { type nat hook prerouting priority -100; iifname wan0 meta l4proto { tcp, udp } th dport 7000 jump till; }
      chain till { dnat ip to ${LAN.at(2)[0]}; dnat ip6 to ${LAN.at(2)[1]}; }; }'`,
  );
  const CUSTOMER = ['203.0.113.20', '2001:db8:77::20'];
  await s.sh('core', [...INTERNET, ...CUSTOMER].map((one) => `ip address add ${one} dev lo`).join('\n'));
  await s.sh(
    'core',
    uplinkOf(s, 'shop')
      .map((one, at) => `ip route add ${one} dev wan1 src ${CUSTOMER[at]}`)
      .join('\n'),
  );
  await Promise.all([s.serve('core', INTERNET), s.serve(server, HQ.at(2)), s.serve(till, LAN.at(2))]);
  await s.connect({ hq: HQ.networks, shop: mapped(LAN, SEEN) });
  const leaked = await s.strangers('core', 'wan1', HQ, SEEN);
  const isOrdinary = (as: string) =>
    Promise.all([
      s.reaches(till, INTERNET, uplinkOf(s, as)),
      s.reaches('shop', INTERNET, uplinkOf(s, 'shop')),
      s.reaches('core', uplinkOf(s, 'shop'), CUSTOMER),
      s.reaches(till, HQ.at(2), SEEN.at(2)),
    ]);
  await isOrdinary('shop');
  await s.lab.restartAgent('shop', () => s.reaches(till, INTERNET, uplinkOf(s, 'shop')));

  await s.arctic('hq', 'access', 'deny', '--from', SEEN.at(2).join(), '--to', 'internet', '--yes');
  await applied([s.memberOf('hq')]);
  await within('the rule arrives', async () =>
    (await s.sh('shop', 'nft list ruleset')).includes('access_uplink'),
  );
  await s.misses(till, INTERNET);
  await s.arctic('hq', 'access', 'delete', '1', '--yes');

  await s.arctic('hq', 'sites', 'update', 'shop', '--internet-through', 'hub', '--yes');
  await within('the setting arrives', async () =>
    (await s.sh('shop', 'nft list ruleset')).includes('direct_pairs'),
  );
  await isOrdinary('hq');
  await s.getsErrors(till, INTERNET);
  t.strictSame(await s.complaints('hq'), []);
  await s.arctic('hq', 'sites', 'update', 'shop', '--internet-through', 'uplink', '--yes');

  const service = ['--name', 'web', '--source-peer', 'shop', '--target-peer', 'hq', '--on-failure', 'direct'];
  t.match(await s.arctic('hq', 'services', 'create', ...service), { code: 0 });
  for (const [at, address] of INTERNET.entries()) {
    const route = ['--source-cidr', SEEN.networks[at], '--dest-cidr', `${address}/${at ? 128 : 32}`];
    t.match(await s.arctic('hq', 'routes', 'add', '--service', 'web', ...route, '--yes'), { code: 0 });
  }
  await within('the routes arrive', async () =>
    (await s.sh('shop', 'nft list ruleset')).includes('m6_s64_d128'),
  );
  await s.reaches(till, INTERNET, uplinkOf(s, 'hq'));
  // A bypass meets the forward rules with its seen source, and NAT with its real one.
  await s.sh('shop', 'nft add rule inet shop routed iifname lan0 oifname wan0 accept');
  await s.lab.restartAgent('shop', () => s.reaches(till, INTERNET, uplinkOf(s, 'shop')));
  t.equal(leaked(), '');
});

t.test('a pair of gateways', OPTIONS, async (t) => {
  const s = await createShops(t, ['hq', 'a', 'b']);
  const [server, till] = s.names.map(s.hostOf);
  const SEEN = seen(2);
  await s.sh('b', 'ip link del lan0');
  await s.cable(till, 'eth1', 'b', 'lan0');
  await s.sh(
    till,
    `echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore; ip link add br0 up type bridge; ip address flush dev eth0
     ip link set eth0 master br0; ip link set eth1 up master br0`,
  );
  await Promise.all([
    s.configure('a', 'lan0', LAN, 11),
    s.configure('b', 'lan0', LAN, 12),
    s.configure(till, 'br0', LAN, 2, 1),
  ]);
  const shared = (verb: string, host: string) =>
    s.sh(
      host,
      LAN.at(1)
        .map((one, at) => `ip address ${verb} ${one}/${at ? 64 : 24} dev lan0`)
        .join('\n'),
    );
  await shared('add', 'a');
  await Promise.all([s.serve(server, HQ.at(2)), s.serve(till, LAN.at(2))]);
  const pair = { gateway_ids: ['a', 'b'].map(s.idOf), shared_address: LAN.at(1)[0] };
  await s.connect({ hq: HQ.networks, a: mapped(LAN, SEEN) }, { a: pair });
  const leaked = await s.capture(HQ, LAN, SEEN);
  async function passesThrough(gateway: string, other: string): Promise<void> {
    await within(`${gateway} is active`, async () =>
      (await s.call('hq', 'GET', '/v1/sites')).sites[1].gateways.some(
        (one) => one.is_active && one.name === gateway,
      ),
    );
    await applied(s.members);
    await Promise.all([s.reaches(till, HQ.at(2), SEEN.at(2)), s.reaches(server, SEEN.at(2), HQ.at(2))]);
    const holds = async (host: string) =>
      (await s.sh(host, 'ip address show lo')).includes(`${SEEN.at(1)[0]}/`);
    t.strictSame(
      [await holds(gateway), await holds(other)],
      [true, false],
      'the shared address has its seen address',
    );
  }
  await passesThrough('a', 'b');
  await shared('del', 'a');
  await shared('add', 'b');
  await s.sh(till, 'ip neighbour flush all');
  await passesThrough('b', 'a');
  t.strictSame(await Promise.all(s.names.map(s.complaints)), [[], [], []]);
  t.equal(leaked(), '', 'the provider sees no address of a site');
});
