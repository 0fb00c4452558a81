/** A shop behind a firewall maps its LAN and a network behind a router. */
import t from 'tap';
import { createShops, FIREWALL, HQ, LAN, mapped, prefixes, seen } from './shops.ts';

const [SEEN, FLOOR, SEEN_FLOOR] = [seen(2), prefixes('192.168.5', 'fd00:5'), seen(5)];

t.test('other sites see a mapped network under its other prefix', { timeout: 300_000 }, async (t) => {
  const s = await createShops(t, ['hq', 'shop']);
  const [server, till] = ['hq', 'shop'].map(s.hostOf);
  await s.renumber('shop', LAN);
  await s.addHost('floor');
  await s.cable(till, 'floor0', 'floor', 'eth0');
  await s.configure(till, 'floor0', FLOOR, 1);
  await s.configure('floor', 'eth0', FLOOR, 2, 1);
  await s.sh(
    till,
    'ip link set floor0 mtu 1300; sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1',
  );
  await s.sh('floor', 'ip link set eth0 mtu 1300');
  await s.sh('shop', FLOOR.networks.map((one, at) => `ip route add ${one} via ${LAN.at(2)[at]}`).join('\n'));
  await s.sh('shop', FIREWALL);
  await s.checksInSoftware('shop', 'lan0');
  await s.checksInSoftware(till, 'eth0');
  await Promise.all([s.serve(server, HQ.at(2)), s.serve(till, LAN.at(2)), s.serve('floor', FLOOR.at(2))]);
  await s.connect({ hq: HQ.networks, shop: [...mapped(LAN, SEEN), ...mapped(FLOOR, SEEN_FLOOR)] });
  await s.serve('shop', SEEN.at(1));
  const leaked = await s.capture(HQ, LAN, SEEN, FLOOR, SEEN_FLOOR);
  const untranslated = await s.strangers(till, 'eth0', SEEN, SEEN_FLOOR);

  await Promise.all([
    s.reaches(till, HQ.at(2), SEEN.at(2)),
    s.reaches('floor', HQ.at(2), SEEN_FLOOR.at(2)),
    s.reaches('shop', HQ.at(2), SEEN.at(1)),
    ...[SEEN.at(1), SEEN.at(2), SEEN_FLOOR.at(2)].map((host) => s.reaches(server, host, HQ.at(2))),
    s.reaches('hq', SEEN.at(2), HQ.at(1)),
  ]);
  await Promise.all([
    s.getsErrors(till, HQ.at(2)),
    s.getsErrors(server, SEEN.at(2)),
    s.getsErrors(server, SEEN_FLOOR.at(2), 1_300),
  ]);

  // The till answers for an address of the floor, so a host on the gateway's link has a smaller MTU. The gateway learns it first.
  const [proxied, seenProxied] = [LAN, SEEN].map((lan) => lan.at(9)[1]);
  await s.sh('floor', `ip address add ${proxied}/128 dev eth0`);
  await s.sh(
    till,
    `ip route add ${proxied} via ${FLOOR.at(2)[1]}; sysctl -qw net.ipv6.conf.eth0.proxy_ndp=1 net.ipv6.neigh.eth0.proxy_delay=0; ip neighbor add proxy ${proxied} dev eth0`,
  );
  await s.serve('floor', [proxied]);
  await s.getsErrors('shop', [seenProxied], 1_300);
  await s.reaches(server, [seenProxied], HQ.at(2));

  await s.lab.restartAgent('shop', () =>
    Promise.all([s.misses(till, HQ.at(2)), s.misses(server, SEEN.at(2))]),
  );
  await s.reaches(till, HQ.at(2), SEEN.at(2));
  t.equal(leaked(), '', 'the provider sees no address of a site');
  t.equal(untranslated(), '', 'the LAN sees no packet for a seen address, and no broken quote');
});
