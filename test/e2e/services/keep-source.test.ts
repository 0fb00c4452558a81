/** `keep_source`. The witnesses are the addresses that servers see, and a provider that routes no LAN and counts what it gets. */

import t from 'tap';
import { findingsOf, raised } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { createSites, within } from '../topologies/site.ts';

const SERVER = `
import socket, threading
def seen(peer): return peer[0].removeprefix('::ffff:').encode()
def udp(s):
    while True:
        _, info, _, peer = s.recvmsg(99, 99)
        print(seen(peer).decode(), flush=True)
        s.sendmsg([seen(peer)], info, 0, peer)
u = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM); u.bind(('::', 5060))
u.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
threading.Thread(target=udp, args=[u]).start()
s = socket.create_server(('::', 5060), family=socket.AF_INET6, dualstack_ipv6=True)
print('ready', flush=True)
while True: c, peer = s.accept(); print(seen(peer).decode(), flush=True); c.send(seen(peer)); c.close()`;

/** Prints the address that the server sees over TCP and over UDP, or a dash. */
const ASK = `
import socket, sys
host, source = sys.argv[1:]
for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
    s = socket.socket(socket.AF_INET6 if ':' in host else socket.AF_INET, kind)
    s.settimeout(2); s.bind((source, 0))
    try: s.connect((host, 5060)); kind == socket.SOCK_DGRAM and s.send(b'x'); print(s.recv(99).decode() or '-')
    except OSError: print('-')`;

/** One flow that asks five times a second. */
const CALL = `
import socket, sys, time
s = socket.socket(type=socket.SOCK_DGRAM); s.settimeout(1); s.bind(('', 40000))
while True:
    try: s.sendto(b'x', (sys.argv[1], 5060)); print(s.recv(99).decode(), flush=True)
    except OSError: pass
    time.sleep(0.2)`;

/** One end of a trunk between two equal ports. It prints the port that it hears. */
const TRUNK = `
import socket, sys, time
s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 5070)); s.setblocking(False)
while True:
    s.sendto(b'x', (sys.argv[1], 5070)); time.sleep(0.1)
    try:
        while True: print(s.recvfrom(9)[1][1], flush=True)
    except OSError: pass`;

t.test('services that keep the addresses of their clients', { timeout: 550_000 }, async (t) => {
  const s = await createSites(t, { shop: 'public', hq: 'public', depot: 'public' });
  const { lab } = s;
  const [shop, hq, depot] = s.names.map(s.lanOf);
  const sh = async (host: string, script: string) => (await lab.exec(host, ['sh', '-ec', script])).stdout;
  const ask = async (from: string, to: string, source = '') =>
    (await lab.exec(from, ['python3', '-Sc', ASK, to, source])).stdout.trim().split('\n');
  const sees = (address: string, from: string, to: string, source?: string) =>
    within(`${to} sees ${from} as ${address}`, async () => {
      const seen = await ask(from, to, source);
      if (seen.some((one) => one !== address)) throw new Error(`TCP and UDP: ${seen}`);
      return true;
    });
  const run = (site: string, line: string) => s.arctic(site, ...line.split(' '));
  const must = async (site: string, line: string) => {
    const { code, stdout, stderr } = await run(site, `${line} --json`);
    if (code !== 0) throw new Error(`arctic ${line}: ${stderr}`);
    return JSON.parse(stdout);
  };
  const peer = (site: string) => `/v1/peers/${s.idOf(site)}`;
  const addRoute = (site: string, service: string, dest_cidr: string) =>
    s.call(site, 'POST', `/v1/services/${service}/routes`, { routes: [{ priority: 100, dest_cidr }] });
  const servers = Object.fromEntries(
    s.names.map((site) => [site, lab.spawn(s.lanOf(site).host, ['python3', '-Sc', SERVER])]),
  );
  await within('the servers start', async () =>
    Object.values(servers).every((one) => one.output().includes('ready')),
  );
  const lans = `{ ${[shop, hq, depot].map(({ network }) => network)} }`;
  await lab.exec('core', [
    'nft',
    `table inet provider { chain lans { type filter hook forward priority -10; ip daddr ${lans} counter drop; ip6 daddr { fd91:1::/64, fd91:3::/64 } counter drop; }; }`,
  ]);
  await s.call('hq', 'PUT', '/v1/cluster/admission', { invitation_required: true });
  await s.call('hq', 'PUT', peer('shop'), {
    role: 'limited',
    reach: [hq.network, 'fd91:3::/64'],
  });
  await applied(s.members);
  const create =
    'services create --name voice --target-peer hq --transport kcp --on-failure reject --keep-source';

  await t.test('a limited member needs a grant, and cannot give itself one', async (t) => {
    t.match(await run('shop', create), { code: 2, stderr: '--client-networks' });
    await t.rejects(
      s.call('shop', 'PUT', peer('shop'), { client_networks: [shop.network] }),
      /403 .*"FORBIDDEN"/,
    );
    await must('hq', `peers update shop --client-networks ${shop.network},fd91:1::/64`);
    const { id } = await must('shop', create);
    for (const network of [hq.network, 'fd91:3::/64']) await addRoute('shop', id, network);
  });
  const { services } = await s.call('hq', 'GET', '/v1/services');
  let reverse = '';
  const voice = `/v1/services/${services[0].id}`;

  await t.test('servers see each client, and the entry by its address in the LAN', async (t) => {
    await t.resolves(sees(shop.address, shop.host, hq.address));
    await t.resolves(sees('fd91:1::2', shop.host, 'fd91:3::2'));
    await t.resolves(sees(shop.gateway, 'shop', hq.address));
    await t.resolves(sees('fd91:1::1', 'shop', 'fd91:3::2'));
  });

  await t.test(
    'another service to the same exit still hides its clients, for five quiet minutes',
    async (t) => {
      await sh(hq.host, 'ip address add 10.91.3.9/24 dev eth0');
      const web = { source_peer_id: s.idOf('shop'), target_peer_id: s.idOf('hq'), on_failure: 'reject' };
      await addRoute('hq', (await s.call('hq', 'POST', '/v1/services', web)).id, '10.91.3.9/32');
      await sees(hq.gateway, shop.host, '10.91.3.9');
      await sees(shop.address, shop.host, hq.address);
      for (const host of ['shop', 'hq']) {
        const isExtended = async () =>
          /^udp +17 [3-9]\d\d /m.test(await sh(host, 'conntrack -L -p udp -d 10.91.3.9'));
        await t.resolves(within(`${host} remembers the flow`, isExtended));
      }
    },
  );

  await t.test('a flow keeps its port although its server has been sending to the uplink', async (t) => {
    // The masqueraded entry of a server that began before the service.
    await sh(
      'hq',
      `conntrack -I -p udp -s ${hq.address} -d ${shop.address} --sport 5070 --dport 5070 -t 30 --src-nat ${lab.host('hq').address.ipv4}`,
    );
    const ends = [
      [hq, shop],
      [shop, hq],
    ].map(([near, far]) => lab.spawn(near.host, ['python3', '-Sc', TRUNK, far.address]));
    await t.resolves(
      within('both hear port 5070', async () =>
        ends.every((one) => one.output().endsWith('5070\n'.repeat(5))),
      ),
    );
    await Promise.all(ends.map((one) => one.stop()));
  });

  await t.test('the exit drops another source, and says so', async (t) => {
    await sh(shop.host, `ip address add ${depot.address}/32 dev eth0`);
    await sh('shop', `ip route add ${depot.address} via ${shop.address}`);
    t.same(await ask(shop.host, hq.address, depot.address), ['-', '-']);
    t.notMatch(servers['hq'].output(), depot.address);
    await t.resolves(raised(s.memberOf('hq'), 'service-source-not-kept', depot.address));
    const caller = `from socket import *; import time
s = socket(AF_INET, SOCK_DGRAM); s.bind(("${depot.address}", 0))
while True: s.sendto(b"?", ("${hq.address}", 9)); time.sleep(0.1)`;
    const call = s.lab.spawn(shop.host, ['python3', '-Sc', caller]);
    await t.resolves(raised(s.memberOf('hq'), 'traffic-dropped', depot.address));
    await call.stop();
    await sh('shop', `ip route del ${depot.address}`);
    await sh(shop.host, `ip address del ${depot.address}/32 dev eth0`);
  });

  await t.test('with its reverse the far site speaks first', async (t) => {
    const { service } = await must('shop', 'services reverse voice');
    t.match(service, { source_peer_id: s.idOf('hq'), target_peer_id: s.idOf('shop') });
    reverse = service.id;
    await t.resolves(sees(hq.address, hq.host, shop.address));
    await t.resolves(sees('fd91:3::2', hq.host, 'fd91:1::2'));
    await t.rejects(s.call('shop', 'DELETE', `/v1/services/${reverse}`), /403 .*"FORBIDDEN"/);
  });

  await t.test('an exit refuses two sites with one network', async (t) => {
    const half = { client_networks: ['10.91.1.128/25'] };
    await t.rejects(s.call('hq', 'PUT', peer('depot'), half), /--covers shop/);
    await s.call('hq', 'PUT', peer('depot'), { ...half, covers: ['shop'] });
    const twin = { source_peer_id: s.idOf('depot'), target_peer_id: s.idOf('hq'), keep_source: true };
    await t.rejects(
      s.call('hq', 'POST', '/v1/services', twin),
      /: 4\d\d .*10\.91\.1\.128\/25.*10\.91\.1\.0\/24/,
    );
    await must('hq', 'peers update depot --client-networks=');
    await applied(s.members);
  });

  await t.test('a hub passes on only the addresses that it has checked', async (t) => {
    await addRoute('hq', reverse, shop.network);
    const stock = await s.addService('depot', 'hq', { on_failure: 'reject' }, ['shop', 'hq']);
    await sees(hq.gateway, depot.host, hq.address);
    await sh(depot.host, 'ip address add 10.91.3.77/32 dev eth0');
    await sh('depot', `ip route add 10.91.3.77 via ${depot.address}`);
    for (const source of [depot.address, '10.91.3.77']) {
      t.same(await ask(depot.host, shop.address, source), ['-', '-']);
      t.notMatch(servers['shop'].output(), source);
    }
    await sh(depot.host, 'ip address del 10.91.3.77/32 dev eth0');
    await s.call('depot', 'PUT', stock, { keep_source: true });
    t.match(await s.call('depot', 'GET', peer('depot')), {
      client_networks: [depot.network],
    });
    await t.resolves(sees(depot.address, depot.host, shop.address));
    await s.call('hq', 'PUT', peer('depot'), { client_networks: ['10.91.5.128/25'] });
    await t.resolves(sees('-', depot.host, hq.address), 'a network that is taken away');
  });

  await t.test('doctor and the line test print a missing route', async (t) => {
    const test = 'services test voice --seconds 1 --megabytes 4';
    await sees(shop.address, shop.host, hq.address);
    t.match(
      await run('shop', test),
      { code: 0, stderr: hq.address },
      'it names the server that it has tried',
    );
    await sh(hq.host, `ip route add ${shop.network} via 10.91.3.254`);
    const route = `ip route add ${shop.network} via ${hq.gateway}`;
    const [finding] = await findingsOf((...argv) => s.arctic('shop', ...argv), 'service-no-way-back');
    t.match(finding?.steps, [{ command: route }]);
    const { code, stderr } = await run('shop', test);
    t.match([code, stderr.replaceAll(/\s+/g, ' ')], [6, route]);
    await sh(hq.host, `ip route del ${shop.network}`);
  });

  await t.test('a running flow follows the setting', async (t) => {
    const call = lab.spawn(shop.host, ['python3', '-Sc', CALL, hq.address]);
    for (const [keep_source, address] of [
      [true, shop.address],
      [false, hq.gateway],
      [true, shop.address],
    ] as const) {
      await s.call('hq', 'PUT', voice, { keep_source });
      await t.resolves(
        within(`it is seen as ${address}`, async () => call.output().endsWith(`${address}\n`)),
      );
    }
  });

  for (const site of s.names) {
    t.match(
      await sh(site, 'nft -j list ruleset >/dev/null; nft list ruleset'),
      'table inet arctic_iptun',
      `nft lists the rules of ${site}`,
    );
    t.same((await s.call(site, 'GET', '/v1/events?type=drift.found')).events, []);
  }
});
