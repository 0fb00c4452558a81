/** Services with `--no-standby` beside a normal one. The witnesses are the clients' records and the counters of the standby's provider. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { CLIENT_NETWORK, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { PAUSING, watchPauses } from '../../../ops/lab/pauses.ts';
import { findLine } from '../../../ops/lab/uplinks.ts';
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
  async function arctic(...argv: string[]): Promise<string> {
    const { stdout, stderr } = await operator(site, 0)(...argv);
    return stdout + stderr;
  }
  async function create(name: string, port: number, ...flags: string[]): Promise<string> {
    const exit = site.member(1).identity.peer_id;
    const said = await arctic('services', 'create', '--name', name, '--target-peer', exit, ...flags);
    const route = ['--priority', '100', '--dest-cidr', SERVER_NETWORK.ipv4, '--ports', String(port)];
    await arctic('routes', 'add', '--service', name, ...route);
    return said;
  }
  for (const [transport, port] of Object.entries(PORTS))
    t.match(
      await create(transport, port, '--transport', transport, '--class', 'low', '--no-standby'),
      /Class: +low\nUse Standby: +no\nOn Failure: +reject\n.*Note: --no-standby also sets on_failure/s,
    );
  await create('web', 7000);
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
  const metered = await site.meter(STANDBY);
  const atCut = metered();
  await site.cut('entry/wan0');
  await sleep(1_500);
  const stalled = answers();
  await webWorks();
  await eventually('both services are rejected', async () => {
    const rows: { name: string; verdict: { cause: string; protocols: string } }[] = JSON.parse(
      await arctic('services', 'list', '--json'),
    );
    const waiting = rows.filter(
      ({ verdict }) => verdict.cause === 'standby_only' && verdict.protocols === 'all',
    );
    return waiting.map(({ name }) => name).join() === 'tcp,kcp';
  });
  for (const port of Object.values(PORTS))
    t.match((await lab.exec('client', ['python3', '-Sc', CONNECT, server, String(port)])).stdout, /^ECONN/);
  await site.forwards();
  // Gossip's move to the standby costs about 13 kB, once. The data ports are judged from now on, and the whole line in the last window.
  await lab.exec('core', [
    'nft',
    `table inet data { counter both {}; chain watch { type filter hook forward priority -500; tcp sport ${API_PORT} return; tcp dport ${API_PORT} return; iifname ${provider} counter name both; oifname ${provider} counter name both; }; }`,
  ]);
  const totals: number[] = [];
  while (totals.length < 3) {
    const before = metered();
    await sleep(WATCHED_MS);
    totals.push(metered() - before);
    const { stdout } = await lab.exec('core', ['nft', 'reset counter inet data both']);
    const bytes = Number(/bytes (\d+)/.exec(stdout)?.[1]);
    t.ok(bytes > 0 && bytes < MAX_BYTES, `beside gossip, the standby has only probes: ${bytes} bytes`);
  }
  t.comment(`standby: ${metered() - atCut} bytes since the cut`);
  t.ok(
    Number(totals.at(-1)) < MAX_BYTES,
    `the standby has only probes and gossip: ${totals.join(', ')} bytes`,
  );
  t.same(answers(), stalled, 'no client has had a reply');
  const status = await arctic('status');
  t.comment(status);
  t.match(status, /uplink wan0 is down.*2 services are affected\n +rejected: (tcp and kcp|kcp and tcp)\n/);
  t.match(status, /kcp: entry -> exit, 1 route, rejected since .*: only a standby uplink works/);
  t.equal(status.match(/^ +(critical|warning): (?!.*without TLS)/gm)?.length, 1, 'one incident');
  t.match(await arctic('which', server, '--port', String(PORTS.kcp)), /only a standby uplink works/);
  t.match(status, /web: entry -> exit, 1 route, encrypted over tcp/);

  await site.cut();
  await flows('the connections have survived');
  const counters = (await lab.exec('core', ['nft', 'list table inet line'])).stdout;
  t.same(counters.match(/packets \d+/g), ['packets 0', 'packets 0'], 'the standby has had no plaintext');
  const history = await arctic('history', 'kcp');
  t.comment(history);
  t.match(history, /only a standby uplink works .*\n.* s {2}rejected\n/);
  for (const type of ['service.unreachable', 'service.tunnel_down', 'peer.unreachable'])
    t.same(await site.recorded(type), [], type);
});
