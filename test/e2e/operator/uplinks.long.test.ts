/** An operator follows a site with a metered standby through its outages. The witnesses are the cuts and the interfaces' counters. */
import t from 'tap';
import { addService } from '../../../ops/bench/tcp-lab.ts';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import { cutLines } from '../../../ops/lab/uplinks.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { createUplinkCluster } from '../scenes/uplinks.ts';

t.setTimeout(900_000);

const LINE = { rateMbit: 40, delayMs: 10 };
const BYTES = 5e6;
const SERVER = `require('node:http').createServer((_, answer) => answer.end(Buffer.alloc(${BYTES}))).listen(9000)`;

t.test('each path, each switch and the cost of the standby are shown', async (t) => {
  const cluster = await createUplinkCluster({
    uplinks: { entry: [LINE, LINE] },
    standbys: ['entry/wan1'],
    lines: { entry: 'cgnat', 'entry/wan1': 'cgnat' },
  });
  const { lab } = cluster;
  t.teardown(() => lab.destroy());
  const server = lab.host('server').address.ipv4;
  lab.spawn('server', [process.execPath, '-e', SERVER]);
  await addService(cluster, 'auto', server);
  const download = () =>
    lab.exec('client', [process.execPath, '-e', `fetch('http://${server}:9000').then((one) => one.text())`]);
  const arctic = operator(cluster, 0);
  const read = (member: number, path: string) => callerOf(cluster.member(member))('GET', path);
  const get = async (member: number, path: string) => JSON.parse(await read(member, path));
  const exit = cluster.member(1).identity.peer_id;
  const warns = (member: number, ...expected: string[]) =>
    eventually(
      `member ${member} warns of: ${expected}`,
      async () => {
        const { conditions } = await get(member, '/v1/cluster/status');
        const found = conditions
          .filter(({ code }: { code: string }) => code.startsWith('uplink-'))
          .map(({ code, subject }: Record<string, string>) => `${code} ${subject}`);
        if (String(found) !== String(expected)) throw new Error(`it has: ${found}`);
        return true;
      },
      240_000,
    );
  const shows = (...states: string[]) =>
    eventually(
      `the paths are ${states}`,
      async () => {
        const { paths } = await get(0, `/v1/peers/${exit}`);
        if (String(paths.map(({ state }: { state: string }) => state)) === String(states)) return true;
        throw new Error(JSON.stringify(paths));
      },
      90_000,
    );

  await shows('carrying', 'ready');
  await download();
  t.match((await arctic('peers', 'get', exit)).stdout, /^wan0 +carrying .* ms .*\nwan1 +ready \(standby\)/m);
  t.match(await arctic('status'), { code: 0, stdout: 'wan0 carrying, wan1 ready (standby)' });

  const metered = await watchLine(lab, 'entry', 'wan1');
  const ofExit = await watchLine(lab, 'exit');
  await cutLines(lab, 'entry/wan0');
  await download();
  await warns(0, 'uplink-down wan0', 'uplink-standby-in-use wan1');
  await warns(1, 'uplink-down wan0 of peer entry', 'uplink-standby-in-use wan1 of peer entry');
  t.equal((await arctic('drift')).code, 0);
  t.notMatch((await arctic('doctor')).stdout, 'livez', 'the dead default route is not held against the peer');
  await cutLines(lab);
  await shows('carrying', 'ready');
  const history = (await arctic('history', exit)).stdout.replace(/\s+/g, ' ');
  t.match(history, /over wan0 failed: the peer does not respond.*over wan0 restored/);
  t.match(history, /standby to peer exit in use.*standby to peer exit left/);
  t.match(await read(0, '/metrics'), /^arctic_path_switches_total\{.*change="standby_began"\} 1$/m);

  const near = (figure: number, witness: number, what: string) =>
    t.ok(Math.abs(figure / witness - 1) < 0.03, what, { figure, witness });
  const { uplinks } = await get(0, '/v1/usage');
  t.ok(metered().received > BYTES);
  near(uplinks[1].line_received_bytes, metered().received, 'the standby');
  const [row] = (await get(1, '/v1/usage?by=peer')).rows;
  near(row.line_sent_bytes, ofExit().sent, 'the exit counts both NATs for one peer');

  await cutLines(lab, 'entry/wan1');
  await warns(0, 'uplink-standby-down wan1');
  await warns(1, 'uplink-standby-down wan1 of peer entry');
  t.match(
    (await arctic('doctor')).stdout.replace(/\s+/g, ' '),
    '[uplink-standby-down]: the standby uplink wan1 ',
  );
  await cutLines(lab);
  await Promise.all([warns(0), warns(1)]);
  await lab.exec('entry', ['sh', '-c', 'ip link set wan1 down; ip link set wan1 name other']);
  await warns(0, 'uplink-missing wan1');
});
