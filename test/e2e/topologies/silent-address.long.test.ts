/** An exit with two addresses loses one of them. The entry cannot be dialed, so only its own choice helps. The gaps are printed. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { type LabHost, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { type ClusterOptions, callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { learns } from '../scenes/renumber.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

const LIMIT = { timeout: 400_000 };
const WAIT = 60_000;
const [V4, V6] = ['10.91.2.2', 'fd91:2::2'];

/** One connection, which prints the time of each echo and ends with a reset. */
const HELD = `
import socket, sys, time
s = socket.create_connection((sys.argv[1], 7000)); s.recv(99)
while s.send(b'x') and s.recv(1): print(round(time.time() * 1000), flush=True); time.sleep(0.1)`;

async function withHostsFile({ directory }: LabHost): Promise<readonly string[]> {
  const file = join(directory, 'hosts');
  writeFileSync(file, `127.0.0.1 localhost\n${V6} exit.example\n${V4} exit.example\n`);
  return ['unshare', '-m', 'sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"', file, ...arcticCommand()];
}

async function createScene(t: Test, options: ClusterOptions, transport = 'tcp') {
  const cluster = await createCluster(options);
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  const call = callerOf(entry);
  const get = async (path: string) => JSON.parse(await call('GET', path));
  const path = `/v1/peers/${exit.identity.peer_id}`;
  const isCarried = await serveSourceEcho(lab);
  const drop = (host: string, rule: string) =>
    lab.exec(host, [
      'nft',
      `table inet cut; delete table inet cut; table inet cut { chain in { type filter hook input priority 0; ${rule}; }; }`,
    ]);
  await drop('entry', 'iifname wan0 meta l4proto { tcp, udp } ct state new drop');
  return {
    cluster,
    lab,
    entry,
    exit,
    get,
    path,
    update: (fields: object) => call('PUT', path, fields),
    inUse: async (): Promise<string> => (await get(path)).dialed_at.ip,
    moves: () => entry.agent.process.output().match(/traffic moved to another address/g)?.length ?? 0,
    carries: () => Promise.all([isCarried('tcp'), isCarried('udp')]),
    silence(address?: string) {
      const to = address === undefined ? '' : `${address.includes(':') ? 'ip6' : 'ip'} daddr ${address}`;
      return drop('exit', `iifname wan0 ${to} meta l4proto { tcp, udp } drop`);
    },
    mend: () => drop('exit', 'accept'),
    async addService() {
      const service = {
        target_peer_id: exit.identity.peer_id,
        on_failure: 'reject',
        transport_type: transport,
      };
      const at = `/v1/services/${JSON.parse(await call('POST', '/v1/services', service)).id}`;
      await call('POST', `${at}/routes`, { routes: [{ priority: 100, dest_cidr: SERVER_NETWORK.ipv4 }] });
      await eventually(transport, async () => (await get(at)).carried_by?.transport === transport, WAIT);
    },
    /** The result waits for echoes, and gives the longest gap since it was last called. */
    hold() {
      const client = lab.spawn('client', ['python3', '-S', '-c', HELD, lab.host('server').address.ipv4]);
      const echoes = () => (client.output().match(/^\d+$/gm) ?? []).map(Number);
      let from = 0;
      return async (): Promise<number> => {
        const since = Date.now();
        await eventually(
          'the open connection echoes',
          async () => echoes().filter((at) => at > since).length > 3,
          WAIT,
        );
        const times = echoes().slice(from);
        from += times.length - 1;
        return Math.max(...times.map((at, index) => at - (times[index - 1] ?? at)));
      };
    },
  };
}

for (const [title, transport, fields] of [
  [
    'the addresses of a name',
    'tcp',
    { address: 'exit.example:8080', endpoints: ['http://exit.example:8080'] },
  ],
  ["gossip's endpoints", 'kcp', { endpoints: [`http://[${V6}]:8080`] }],
] as const)
  t.test(`traffic over ${transport} moves between ${title}`, LIMIT, async (t) => {
    const scene = await createScene(t, { programOf: withHostsFile }, transport);
    await scene.update(fields);
    await scene.addService();
    await scene.carries();
    const echoes = scene.hold();
    await echoes();
    for (const silent of [V6, V4, V6]) {
      await scene.silence(silent);
      t.comment(`without ${silent}: a gap of ${await echoes()} ms`);
      await scene.carries();
      t.equal(await scene.inUse(), silent === V6 ? V4 : V6);
    }
    t.match((await operator(scene.cluster, 0)('peers', 'get', 'exit')).stdout, /Traffic.*10\.91\.2\.2/);
    const since = Date.now();
    await eventually(
      'gossip follows',
      async () => Date.parse((await scene.get(scene.path)).last_seen_at) > since,
      WAIT,
    );

    const moves = scene.moves();
    t.ok(moves >= 2, 'the moves are logged');
    const failures = () => scene.entry.agent.process.output().match(/carrier handshake failed/g)?.length ?? 0;
    const failed = failures();
    await scene.silence();
    await eventually('the outage is noticed', async () => failures() > failed, WAIT);
    await scene.mend();
    await echoes();
    t.equal(scene.moves(), moves, 'an outage of both addresses moves nothing');
    t.same((await scene.get('/v1/events?type=drift.found')).events, [], 'a move is no drift');
  });

t.test('the tunnel leaves an address that drops UDP in one direction', LIMIT, async (t) => {
  const scene = await createScene(t, {});
  await scene.update({ endpoints: [`http://[${V6}]:8080`] });
  await scene.addService();
  await scene.carries();
  await scene.lab.exec('exit', [
    'nft',
    `table ip udp_cut { chain in { type filter hook input priority 0; iifname wan0 meta l4proto udp drop; }; }`,
  ]);
  // A link carries the tunnel meanwhile.
  await eventually('the tunnel moves', async () => (await scene.inUse()) === V6, WAIT);
  await t.resolves(scene.carries());
});

t.test('an exit announces the successor of its deprecated address', LIMIT, async (t) => {
  const { lab, member } = await createCluster({ env: { ADVERTISE_ADDRESS: '' } });
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  const ip = (verb: string, address: string, ...more: string[]) =>
    lab.exec('exit', ['ip', 'address', verb, `${address}/64`, 'dev', 'wan0', ...more]);
  await callerOf(exit)('PUT', `/v1/peers/${exit.identity.peer_id}`, { address: `[${V6}]:8080` });
  await learns(entry, exit, `[${V6}]:8080`);
  await ip('add', 'fd91:2::9');
  await ip('change', V6, 'preferred_lft', '0');
  await t.resolves(learns(entry, exit, '[fd91:2::9]:8080'));
});
