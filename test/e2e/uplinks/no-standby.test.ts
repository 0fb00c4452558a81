/** Services with `--no-standby` beside a normal one. The witnesses are the clients' records and the counters of the standby's provider. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { CLIENT_NETWORK, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { PAUSING, watchPauses } from '../../../ops/lab/pauses.ts';
import { findLine } from '../../../ops/lab/uplinks.ts';
import { jsonOf, read } from '../scenes/answers.ts';
import { eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { serve } from '../scenes/watched-line.ts';
import { createSite, PATIENCE } from './site.ts';

const STANDBY = 'entry/wan1';
const PORTS = { tcp: 9100, kcp: 9101 };
const DOWNLOAD_BYTES_A_SECOND = 200_000;
const WATCHED_MS = 4_000;
const MAX_BYTES = DOWNLOAD_BYTES_A_SECOND / 10;
const API_PORT = 8080;
const EXIT_ADDRESS = '10.91.3.1';
/** The entry accepts a connection to a destination that has worked before, and then resets it. */
const CONNECT = `
import errno, socket, sys
try: socket.create_connection((sys.argv[1], int(sys.argv[2])), 8).recv(1); print('closed')
except OSError as error: print(errno.errorcode.get(error.errno, 'timeout'))`;

t.test('no payload takes the standby, and open connections wait', { timeout: 300_000 }, async (t) => {
  const site = await createSite(t, { uplinks: { entry: TWO_WIRES }, standbys: [STANDBY] });
  const { lab } = site;
  const server = lab.host('server').address.ipv4;
  const entry = site.member(0);
  const arctic = (line: string) => jsonOf(operator(site, 0), ...line.split(' '));
  async function create(name: string, port: number, flags = '') {
    const service = await arctic(`services create --name ${name} --target-peer exit ${flags}`.trim());
    const routes = [{ priority: 100, dest_cidr: SERVER_NETWORK.ipv4, ports: String(port) }];
    await site.call(0, 'POST', `/v1/services/${service.id}/routes`, { routes });
    return service;
  }
  for (const [transport, port] of Object.entries(PORTS))
    t.match(await create(transport, port, `--transport ${transport} --class low --no-standby`), {
      traffic_class: 'low',
      use_standby: false,
      on_failure: 'reject',
    });
  await create('web', 7000, '--on-failure direct');
  const web = await serve(lab);
  const webWorks = () => Promise.all([web.gives(EXIT_ADDRESS, 'tcp'), web.gives(EXIT_ADDRESS, 'udp')]);
  await webWorks();

  const clients = await Promise.all(
    Object.values(PORTS).map((port) => watchPauses(lab, DOWNLOAD_BYTES_A_SECOND, port)),
  );
  const states = () => clients.flatMap((client) => PAUSING.map((name) => client.read()[name]));
  const answers = () => states().map((one) => one.answers);
  async function flows(when: string): Promise<void> {
    const before = answers();
    const isDone = () => states().every((one, at) => one.error || one.answers > (before[at] ?? 0) + 25);
    await eventually(when, async () => isDone(), PATIENCE);
    t.same(
      states().flatMap(({ error }) => error ?? []),
      [],
      when,
    );
  }
  await flows('over the active uplink');

  const { name: provider, ipv4: gateway } = findLine(lab, STANDBY).provider;
  // Bypassed traffic would take the standby from now on.
  const detour = `ip route add default via ${gateway} table 77; ip rule add pref 32000 to ${SERVER_NETWORK.ipv4} lookup 77`;
  await lab.exec('entry', ['sh', '-ec', detour]);
  await lab.exec('core', [
    'nft',
    `table inet line { chain watch { type filter hook prerouting priority -500; iifname ${provider} ip daddr ${SERVER_NETWORK.ipv4} counter; iifname ${provider} ip saddr ${CLIENT_NETWORK.ipv4} counter; }; }`,
  ]);
  await site.cut('entry/wan0');
  await webWorks();
  await eventually('both services are rejected', async () => {
    const { services: rows } = await read(entry, '/v1/services');
    const waiting = rows.filter(
      ({ verdict }) => verdict.cause === 'standby_only' && verdict.protocols === 'all',
    );
    return waiting.map(({ name }) => name).join() === 'tcp,kcp';
  });
  const stalled = answers();
  for (const port of Object.values(PORTS))
    t.match((await lab.exec('client', ['python3', '-Sc', CONNECT, server, String(port)])).stdout, /^ECONN/);
  await site.forwards();
  // Gossip may use the standby, so only the data ports are counted.
  await lab.exec('core', [
    'nft',
    `table inet data { counter both {}; chain watch { type filter hook forward priority -500; tcp sport ${API_PORT} return; tcp dport ${API_PORT} return; iifname ${provider} counter name both; oifname ${provider} counter name both; }; }`,
  ]);
  await sleep(WATCHED_MS);
  const { stdout } = await lab.exec('core', ['nft', 'list counter inet data both']);
  const bytes = Number(/bytes (\d+)/.exec(stdout)?.[1]);
  t.ok(bytes > 0 && bytes < MAX_BYTES, `beside gossip, the standby has only probes: ${bytes} bytes`);
  t.same(answers(), stalled, 'no client has had a reply');
  const { story, services } = await arctic('status');
  const incidents = story.incidents.filter(({ severity }) => severity !== 'info');
  t.equal(incidents.length, 1, 'one incident');
  t.same(incidents[0].services.map(({ name, traffic }) => `${name} ${traffic}`).sort(), [
    'kcp refused',
    'tcp refused',
  ]);
  t.match(services.find(({ name }) => name === 'web').verdict, { traffic: 'carried' });
  t.match((await read(entry, `/v1/which?address=${server}&protocol=tcp&port=${PORTS.kcp}`)).verdict, {
    cause: 'standby_only',
  });

  await site.cut();
  await flows('the connections have survived');
  const counters = (await lab.exec('core', ['nft', 'list table inet line'])).stdout;
  t.same(counters.match(/packets \d+/g), ['packets 0', 'packets 0'], 'the standby has had no plaintext');
  const { periods } = await read(entry, '/v1/history?of=kcp');
  t.match(
    periods.find(({ cause }) => cause === 'standby_only'),
    { traffic: 'refused' },
  );
  for (const type of ['service.unreachable', 'service.tunnel_down', 'peer.unreachable'])
    t.same(await site.recorded(type), [], type);
});
