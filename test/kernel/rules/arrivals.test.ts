/** Packets that reach a gateway outside of Arctic. The witness is a rule behind all of Arctic's, and a veth stands in for each tunnel. */
import t from 'tap';
import { createGuardCounts } from '../../../src/host/guard-counts.ts';
import { joinByVeth, makeSpaces } from '../netns.ts';
import { endOpenerTest, GATEWAYS, makeGateway } from './gateways.ts';

const [SERVER, OWN, PARIS, ROME] = ['10.0.0.2', '10.0.0.1', '10.1.0.2', '10.2.0.2'];
const WITNESS = `table inet witness { set seen { type inet_service; flags dynamic; }
  set markers { type inet_service; }
  chain first { type filter hook prerouting priority -500; udp dport @markers add @seen { udp dport } drop; }
  chain last { type filter hook prerouting priority 2147483647; add @seen { udp dport }; }
  chain ports { type nat hook prerouting priority -100; ip daddr 203.0.113.1 udp sport 99 dnat ip to ${SERVER}; }; }`;

async function gatewayOf(t, configure, prepare = '') {
  const [lan0, wan0, arctun0002] = await makeSpaces(t, 'lan', 'wan', 'far');
  const { gateway, kernel } = await makeGateway(t, configure, async (gateway) => {
    for (const [name, netns, ...prefixes] of [
      ['lan0', lan0, '10.0.0.', 'fd00::'],
      ['wan0', wan0, '203.0.113.', '2001:db8::'],
      ['arctun0002', arctun0002, '192.0.2.', '2001:db8:2::'],
    ]) {
      const addresses = (host) => prefixes.map((one) => `${one}${host}/${one.includes(':') ? 64 : 24}`);
      await joinByVeth(
        { netns: gateway, name, addresses: addresses(1) },
        { netns, name: 'eth0', addresses: addresses(2) },
      );
      await netns.exec('sh', '-ec', prefixes.map((one) => `ip route add default via ${one}1`).join(';'));
    }
    await gateway.exec(
      'sh',
      '-ec',
      'ip route add default via 203.0.113.2; ip route add default via 2001:db8::2',
    );
    await gateway.exec('sh', '-ec', prepare);
  });
  await endOpenerTest(kernel);
  await gateway.exec('nft', WITNESS);
  const senders = { lan0, wan0, arctun0002 };
  let lastPort = 20_000;

  /** A second datagram, which the witness takes, shows that the kernel has dealt with the first. */
  async function passes(arrival, source, dest, { port = ++lastPort, sourcePort = 7_000, size = 1 } = {}) {
    const marker = ++lastPort;
    const script = `import socket
family = socket.AF_INET6 if ':' in '${source}' else socket.AF_INET
s = socket.socket(family, 2); s.setsockopt(0, 19, 1); s.bind(('${source}', ${sourcePort}))
s.sendto(bytes(${size}), ('${dest}', ${port}))
s.sendto(b'x', ('${dest}', ${marker}))`;
    await gateway.exec('nft', `flush set inet witness seen; add element inet witness markers { ${marker} }`);
    await senders[arrival].exec('python3', '-Sc', script);
    await gateway.exec(
      'timeout',
      '20',
      'sh',
      '-c',
      `until nft list set inet witness seen | grep -qw ${marker}; do :; done`,
    );
    return new RegExp(`\\b${port}\\b`).test(await gateway.exec('nft', 'list set inet witness seen'));
  }
  /** A flow comes out of the tunnel. Gives whether a direct packet of it passes, and whether that has changed the flow. */
  async function afterTunnel(source, dest, port = ++lastPort) {
    const entry = async () =>
      (await gateway.exec('sh', '-c', `conntrack -L -p udp --dport ${port} -s ${source} -o labels`)).replace(
        /^udp +17 \d+|use=\d+/gm,
        '',
      );
    if (!(await passes('arctun0002', source, dest, { port }))) throw new Error('the tunnel delivers nothing');
    const before = await entry();
    return [await passes('wan0', source, dest, { port }), before !== (await entry())];
  }
  return { gateway, passes, afterTunnel, spoofed: createGuardCounts(kernel.nft).spoofed };
}

const [HELD, RELEASED] = [
  [false, false],
  [true, true],
];
const withDirect = (configure, from, to, route) => (t) => {
  const host = configure(t);
  const idOf = (name) =>
    name === 'hq' ? host.hq : host.views.peers.list().find((one) => one.name === name).id;
  host.change({
    kind: 'create_service',
    settings: {
      name: `bulk-${host.views.services.list().length}`,
      source_peer_id: idOf(from),
      target_peer_id: idOf(to),
      on_failure: 'direct',
    },
    routes: [{ priority: 9, ...route }],
  });
  return host;
};

t.jobs = 2;
t.test("another site's address is valid only from its tunnel", async (t) => {
  const { gateway, passes, afterTunnel, spoofed } = await gatewayOf(t, GATEWAYS['offices-hub']);
  for (const [arrival, source, dest, expected, options] of [
    ['wan0', PARIS, SERVER, false],
    ['wan0', PARIS, ROME, false],
    ['wan0', 'fd00:1::2', 'fd00::2', false],
    ['wan0', PARIS, '203.0.113.1', false, { sourcePort: 99 }],
    ['lan0', PARIS, ROME, false],
    ['arctun0002', PARIS, SERVER, true],
    ['lan0', SERVER, PARIS, true],
    ['wan0', '10.9.0.2', SERVER, true],
    ['wan0', '198.51.100.9', '203.0.113.1', true, { sourcePort: 99 }],
    // A peer on a private WAN, or a modem.
    ['wan0', PARIS, OWN, true],
    ['wan0', PARIS, '203.0.113.1', true],
  ])
    t.equal(await passes(arrival, source, dest, options), expected, `${source} to ${dest} on ${arrival}`);
  t.same((await spoofed()).find((one) => one.interface === 'lan0').sample, {
    source: PARIS,
    destination: ROME,
  });
  t.same(Object.fromEntries((await spoofed()).map((one) => [one.interface, one.packets])), {
    wan0: 4,
    lan0: 1,
  });
  // Kernels differ in whether they count the later fragments.
  t.notOk(await passes('wan0', PARIS, SERVER, { size: 3_000 }), 'in fragments');
  for (const dest of [SERVER, OWN]) t.same(await afterTunnel(PARIS, dest), HELD, `a flow to ${dest}`);
  await gateway.exec('ip', 'route', 'add', '10.1.0.0/24', 'via', SERVER);
  t.ok(await passes('lan0', PARIS, ROME), 'the operator routes that site through the LAN');
});

t.test('a gateway beside its router cannot tell', async (t) => {
  const routes = [
    { cidr: '10.0.0.0/24', interface: 'wan0', kind: 'connected' },
    { cidr: '0.0.0.0/0', interface: 'wan0', kind: 'static' },
  ];
  const { passes, afterTunnel } = await gatewayOf(t, (t) => ({ ...GATEWAYS.offices(t), routes }));
  t.ok(await passes('wan0', PARIS, SERVER));
  t.same(await afterTunnel(PARIS, OWN), HELD, 'but it knows its own flows');
});

t.test("a decrypted packet may cross a bridge that Docker's filter sees", async (t) => {
  const { passes } = await gatewayOf(
    t,
    GATEWAYS.offices,
    `ip link add br0 up type bridge; ip address flush dev lan0; ip link set lan0 master br0; ip address add ${OWN}/24 dev br0
     sysctl -qw net.bridge.bridge-nf-call-iptables=1`,
  );
  t.ok(await passes('lan0', PARIS, '10.0.5.2'));
  t.notOk(await passes('wan0', PARIS, SERVER));
});

t.test('a gateway takes a packet that its partner has decrypted only with a route back', async (t) => {
  const { gateway, passes } = await gatewayOf(t, (t) => {
    const host = GATEWAYS.offices(t);
    host.update('hq', {
      gateway_ids: [host.hq, host.admit('hq-2', host.invite({ role: 'full' }))],
      shared_address: '10.0.0.254',
    });
    // In a summary, only the site's second gateway tells that the packet is no direct one.
    host.update('paris', { networks: ['10.0.0.0/8'] }, { covers: ['hq'] });
    return host;
  });
  t.notOk(await passes('lan0', PARIS, OWN));
  await gateway.exec('ip', 'route', 'add', '10.1.0.0/24', 'via', SERVER);
  t.ok(await passes('lan0', PARIS, OWN));
});

t.test('a service with direct opens only its own traffic', async (t) => {
  const voice = { dest_cidr: '10.0.0.0/24', protocol: 'udp', ports: '5060' };
  const there = withDirect(GATEWAYS['offices-hub'], 'paris', 'hq', voice);
  const { passes, afterTunnel } = await gatewayOf(
    t,
    withDirect(there, 'hq', 'paris', { dest_cidr: '10.1.0.8/29' }),
  );
  t.ok(await passes('wan0', PARIS, SERVER, { port: 5_060, size: 3_000, sourcePort: 7_001 }));
  t.notOk(await passes('wan0', ROME, SERVER, { port: 5_060 }), 'of another site');
  t.notOk(await passes('wan0', PARIS, SERVER), 'to another port');
  t.ok(await passes('wan0', '10.1.0.9', SERVER), 'a reply');
  t.same(await afterTunnel(PARIS, SERVER, 5_060), RELEASED);
});

t.test('a flow of a one-way service leaves its tunnel only if it may bypass', async (t) => {
  const wider = withDirect(GATEWAYS['exit-reject'], 'paris', 'hq', { dest_cidr: '0.0.0.0/0' });
  const { passes, afterTunnel } = await gatewayOf(
    t,
    withDirect(wider, 'paris', 'hq', { dest_cidr: '10.0.0.8/29' }),
  );
  t.ok(await passes('wan0', PARIS, SERVER), 'a direct flow');
  t.same(await afterTunnel(PARIS, OWN), HELD);
  t.same(await afterTunnel(PARIS, SERVER), HELD);
  t.same((await afterTunnel(PARIS, '10.0.0.9'))[0], true, 'a longer prefix with direct');
});
