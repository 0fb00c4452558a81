/** Services that chain through a hub. The servers' view of their clients and a counter on the line are the witnesses. */

import { once } from 'node:events';
import t from 'tap';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { dial, serve } from '../../kernel/tcp-ends.ts';
import { conditionsOf, jsonOf, raised } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { createSites, within } from './site.ts';

const PROTOCOLS = ['tcp', 'udp'] as const;
const CONNECT = `
import errno, socket, sys
try: socket.create_connection((sys.argv[1], int(sys.argv[2])), 20); print('connected')
except OSError as error: print(errno.errorcode.get(error.errno, 'timeout'))`;

const DATAGRAM = `
import socket, sys
s = socket.socket(type=socket.SOCK_DGRAM)
s.settimeout(2)
s.sendto(bytes(int(sys.argv[2])), (sys.argv[1], 7000))
print(s.recv(100).decode())`;

/** One flow that asks ten times a second, and prints the address that the server sees. */
const CALL = `
import socket, sys, time
s = socket.socket(type=socket.SOCK_DGRAM)
s.settimeout(1)
while True:
    s.sendto(b'x', (sys.argv[1], 7000))
    try: print(s.recv(100).decode(), flush=True)
    except OSError: pass
    time.sleep(0.1)`;

t.test('through a hub', { timeout: 300_000 }, async (t) => {
  const s = await createSites(t, { east: 'public', west: 'public', hub: 'public' });
  const { lab } = s;
  const west = s.lanOf('west');
  const connect = async (address: string, port: number) =>
    (await lab.exec('client', ['python3', '-c', CONNECT, address, String(port)])).stdout.trim();
  const datagram = async (address: string, size: number) =>
    (
      await lab.exec('client', ['python3', '-c', DATAGRAM, address, String(size)], { check: false })
    ).stdout.trim();
  const json = (site: string, line: string) =>
    jsonOf((...argv) => s.arctic(site, ...argv), ...line.split(' '));
  const chainTo = async (address: string) => (await json('east', `which ${address}`)).chain;
  const seenFrom = (to: string, site: string) =>
    Promise.all(
      PROTOCOLS.map((protocol) =>
        within(
          `${protocol} to ${to} leaves at ${site}`,
          async () =>
            (await s.send('east', to, protocol)) ===
            (site === to ? s.lanOf(to).gateway : lab.host(site).address.ipv4),
        ),
      ),
    );
  const call = lab.spawn('client', ['python3', '-c', CALL, west.address]);
  const callLeavesAt = (address: string) =>
    within(`an open flow moves to ${address}`, async () => call.output().endsWith(`${address}\n`));
  const addRoute = (site: string, path: string, dest_cidr: string) =>
    s.call(site, 'POST', `${path}/routes`, { routes: [{ priority: 100, dest_cidr }] });
  const release = () => s.call('hub', 'POST', '/v1/sites/release', { networks: [west.network] });

  const first = await s.addService('east', 'hub', { on_failure: 'reject' }, ['west', 'hub']);
  await seenFrom('west', 'hub');
  let second = await s.addService('hub', 'west', { on_failure: 'reject', transport_type: 'kcp' });

  await t.test('the second service carries the traffic on', async (t) => {
    await seenFrom('west', 'west');
    await callLeavesAt(west.gateway);
    await lab.exec('core', [
      'nft',
      `table inet watch { set senders { type ipv4_addr; flags dynamic; }; chain across { type filter hook forward priority -10; ip daddr ${west.network} counter add @senders { ip saddr }; ip saddr ${west.network} counter; }; }`,
    ]);
    await seenFrom('west', 'west');
    await seenFrom('hub', 'hub');
    t.equal(await connect(west.address, 7_001), 'ECONNREFUSED', "the client gets the server's own answer");
    await within('fragments pass', async () => (await datagram(west.address, 3_000)) === west.gateway);
    t.notMatch((await lab.exec('core', ['nft', 'list table inet watch'])).stdout, /packets [1-9]/);
    t.match(await chainTo(west.address), [{ hub: 'hub', way: 'carried', service: 'hub-to-west' }]);
    t.same(await chainTo(s.lanOf('hub').address), []);
  });

  await t.test("--reset-flows on the hub's service ends a chained connection", async (t) => {
    await serve(namespacePath(lab.host(west.host).namespace), '0.0.0.0', 7_002, (one) => one.write('hello'));
    const client = dial(namespacePath(lab.host('client').namespace), west.address, 7_002);
    t.teardown(() => client.destroy());
    await once(client, 'data');
    await s.call('hub', 'PUT', `${second}?reset_flows=true`, { transport_type: 'kcp' });
    await within('it ends', async () => client.destroyed);
    t.match(client.errored, { code: 'ECONNRESET' });
  });

  await t.test("a wide route never takes traffic away from an exit's own network", async (t) => {
    const back = await s.addService('west', 'east', { on_failure: 'reject' });
    const routes = [{ priority: 100, dest_cidr: '10.91.0.0/21', include_local: true }];
    await s.call('west', 'POST', `${back}/routes`, { routes });
    await s.carries('west', 'east', 'udp');
    await t.resolves(seenFrom('west', 'west'));
    await s.call('west', 'DELETE', back);
  });

  await t.test('a route of the hub sees the client', async (t) => {
    const { routes } = await s.call('hub', 'GET', second);
    const route = `${second}/routes/${routes[0].id}`;
    await s.call('hub', 'PUT', second, { transport_type: 'tcp' });
    await s.call('hub', 'PUT', route, { source_cidr: '192.0.2.0/24' });
    await release();
    await seenFrom('west', 'hub');
    await callLeavesAt(lab.host('hub').address.ipv4);
    await s.call('hub', 'PUT', route, { source_cidr: s.lanOf('east').network });
    await callLeavesAt(west.gateway);
    await t.resolves(seenFrom('west', 'west'));
  });

  await t.test('a narrowed route of the hub carries only its choice on', async (t) => {
    const { routes } = await s.call('hub', 'GET', second);
    const { id } = await s.call('hub', 'PUT', `${second}/routes/${routes[0].id}`, {
      protocol: 'udp',
      ports: '7000',
    });
    await release();
    await within(
      'TCP stays',
      async () => (await s.send('east', 'west', 'tcp')) === lab.host('hub').address.ipv4,
    );
    await t.resolves(s.carries('east', 'west', 'udp'));
    await s.call('hub', 'DELETE', `${second}/routes/${id}`);
    await addRoute('hub', second, west.network);
  });

  await t.test('a ring ends, and is named', async (t) => {
    const third = await s.addService('west', 'east');
    for (const [site, path] of [
      ['east', first],
      ['hub', second],
      ['west', third],
    ] as const)
      await addRoute(site, path, '192.0.2.0/24');
    await applied(s.members);
    t.match(await chainTo('192.0.2.1'), [
      { hub: 'hub', way: 'carried' },
      { hub: 'west', way: 'carried' },
      { hub: 'east', way: 'loop' },
    ]);
    await within('the entry reports it', async () => {
      t.equal(await connect('192.0.2.1', 80), 'ECONNREFUSED');
      return (await conditionsOf(s.memberOf('east'), 'service-loop')).length > 0;
    });
    await lab.exec('hub', [
      'nft',
      'table ip ring { chain across { type filter hook forward priority 0; ip daddr 192.0.2.1 counter; }; }',
    ]);
    await datagram('192.0.2.1', 10);
    const rounds = /packets (\d+)/.exec((await lab.exec('hub', ['nft', 'list table ip ring'])).stdout)?.[1];
    t.ok(Number(rounds) > 0 && Number(rounds) <= 64 / 3, `a datagram ends after ${rounds} rounds`);
    await s.call('west', 'DELETE', third);
  });

  await t.test("the exit's own dial returns through a NAT", async (t) => {
    const [east, hub] = ['east', 'hub'].map((site) => lab.host(site).address.ipv4);
    await addRoute('east', first, '198.18.0.0/24');
    await lab.exec('core', ['ip', 'route', 'add', '198.18.0.0/24', 'via', east ?? '']);
    await lab.exec('core', [
      'nft',
      `table ip back { chain out { type nat hook postrouting priority 90; ip saddr ${hub} ip daddr 198.18.0.0/24 counter masquerade fully-random; }; }`,
    ]);
    const dials = async () =>
      Number(/packets (\d+)/.exec((await lab.exec('core', ['nft', 'list table ip back'])).stdout)?.[1]);
    await within('a dial returns', async () => (await connect('198.18.0.1', 80)) && (await dials()) > 0);
    await within(
      'all dials end',
      async () => (await lab.exec('hub', ['ss', '-Htn', 'dst', '198.18.0.1'])).stdout === '',
    );
    t.ok((await dials()) < 20, `after ${await dials()} dials`);
    await t.resolves(raised(s.memberOf('hub'), 'service-loop', '198.18.0.1'));
  });

  await t.test("a wide route of the hub leaves other services' traffic alone", async (t) => {
    await s.call('hub', 'DELETE', second);
    await release();
    second = await s.addService('hub', 'west', {}, ['east']);
    await addRoute('hub', second, '10.91.0.0/16');
    await s.carries('hub', 'west', 'udp');
    await seenFrom('west', 'hub');
    await seenFrom('hub', 'hub');
    t.match(await chainTo(west.address), [{ hub: 'hub', way: 'kept' }]);
    await addRoute('hub', second, west.network);
    await t.resolves(seenFrom('west', 'west'), 'a narrower route carries it on');
  });

  await t.test('the hub follows on_failure when the far exit is down', async (t) => {
    await lab.exec('west', [
      'nft',
      'table inet cut { chain in { type filter hook input priority 0; iifname wan0 drop; }; }',
    ]);
    await seenFrom('west', 'hub');
    await callLeavesAt(lab.host('hub').address.ipv4);

    const at = new Date().toISOString();
    const east = (line: string) => json('east', line);
    const fault = { traffic: 'direct', hub: { name: 'hub', service: 'hub-to-west' } };
    const { verdict, chain } = await east(`which ${west.address}`);
    t.match(chain, [{ hub: 'hub', way: 'bypassed' }]);
    t.match(verdict.faults, [fault], 'which');
    t.match((await east(`which ${west.address} --at ${at}`)).verdict.faults, [fault], 'which --at');
    t.match((await east(`which ${s.lanOf('hub').address} --at ${at}`)).verdict, { traffic: 'carried' });
    t.match((await east('services get east-to-hub')).verdict.faults, [fault], 'services get');
    t.match((await east('services list')).find(({ name }) => name === 'east-to-hub').verdict, {
      status: 'hub-direct',
    });
    t.match(
      (await east(`history east-to-hub --at ${at}`)).periods.filter(({ hub }) => hub),
      [fault],
      'history',
    );
    for (const line of ['status', `status --at ${at}`]) {
      const services = (await east(line)).story.incidents.flatMap(({ services }) => services);
      t.match(
        services.find(({ name }) => name === 'east-to-hub'),
        { traffic: 'direct' },
        line,
      );
    }
    t.match(
      (await east('doctor')).findings.filter(({ code }) => code === 'service-hub-fault'),
      [{ text: 'hub-to-west' }],
    );
  });
});
