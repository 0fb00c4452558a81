/** `--reset-flows` while the entry cannot hear of it: in an outage, and between two agents. */
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { dial } from '../../kernel/tcp-ends.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

t.setTimeout(400_000);
const { lab, member } = await createCluster({ descriptorStore: true });
t.teardown(() => lab.destroy());
const { path, route, serve, sh } = siteOf(lab, member(0), member(1));
const [atEntry, atExit] = [callerOf(member(0)), callerOf(member(1))];
const SERVER = lab.host('server').address.ipv4;
/** One route each. Its number is its place in this list, from 2. */
const PORTS = { withdrawn: 7001, deleted: 7002, late: 7003, inherited: 7004 };
const within = <T>(what: string, probe: () => Promise<T | false>) => eventually(what, probe, 60_000);

let received = '';
const echo = (socket: Socket) =>
  socket.on('data', (data) => {
    received += data;
    socket.write(data);
  });
for (const port of Object.values(PORTS)) await serve('server', port, echo);
const service = await route(['203.0.113.0/24']);
await atEntry('PUT', service, { on_failure: 'reject' });
const routes = Object.values(PORTS).map((port) => ({
  priority: 100,
  dest_cidr: `${SERVER}/32`,
  protocol: 'tcp',
  ports: String(port),
}));
await atEntry('POST', `${service}/routes`, { routes });
for (const call of [atEntry, atExit])
  await within('the routes are applied', async () => {
    const { routes, status } = JSON.parse(await call('GET', service));
    return routes.length === 5 && [status.firewall, status.tproxy].every(({ state }) => state === 'applied');
  });
const routeOf = (port: number) => `${service}/routes/${2 + Object.values(PORTS).indexOf(port)}`;

/** Sends a word, and waits for its echo or the end. */
const says = (socket: Socket, word: string) =>
  new Promise<'echoed' | 'ended'>((resolve) => {
    if (socket.destroyed) return resolve('ended');
    const ended = () => resolve('ended');
    socket.once('close', ended).once('data', () => {
      socket.off('close', ended);
      resolve('echoed');
    });
    socket.write(word);
  });
async function open(port: number): Promise<Socket> {
  const socket = dial(path('client'), SERVER, port);
  t.teardown(() => socket.destroy());
  if ((await says(socket, 'hello')) !== 'echoed') throw new Error(`no connection to port ${port}`);
  return socket;
}
/** Drops the packets that arrive over the line and match, at both ends. */
async function cut(match?: string): Promise<void> {
  const rule = match === undefined ? '' : `iifname wan0 ${match} drop;`;
  for (const host of ['entry', 'exit'])
    await sh(
      host,
      `nft 'table inet cut; flush table inet cut; table inet cut { chain in { type filter hook prerouting priority -500; ${rule} }; }'`,
    );
}
const GOSSIP = 'tcp dport 8080';

t.test('a connection whose route the exit has withdrawn does not resume', async (t) => {
  const [withdrawn, deleted] = [await open(PORTS.withdrawn), await open(PORTS.deleted)];
  await cut('');
  const answers = Promise.all([says(withdrawn, 'forbidden'), says(deleted, 'tolerated')]);
  await within(
    'both wait',
    async () => JSON.parse(await atEntry('GET', '/v1/traffic')).resumption.waiting === 2,
  );
  await atExit('DELETE', routeOf(PORTS.deleted));
  await atExit('DELETE', `${routeOf(PORTS.withdrawn)}?reset_flows=true`);
  await within(
    'the exit has applied it',
    async () => JSON.parse(await atExit('GET', service)).status.tproxy.state === 'applied',
  );
  await cut(GOSSIP);
  t.same(await answers, ['ended', 'echoed'], 'without the flag a connection outlives its route');
  t.notMatch(received, 'forbidden');
});

t.test('a reset that arrives late spares a younger connection', async (t) => {
  await cut(GOSSIP);
  const older = await open(PORTS.late);
  await atExit('PUT', `${routeOf(PORTS.late)}?reset_flows=true`, { priority: 5 });
  // Well beyond the time within which an event counts as prompt.
  await sleep(5_000);
  const younger = await open(PORTS.late);
  await cut();
  await within('the older one ends', async () => (await says(older, 'x')) === 'ended');
  t.equal(await says(younger, 'x'), 'echoed');
});

t.test('an inherited connection is reset', async (t) => {
  const [chosen, other] = [await open(PORTS.inherited), await open(PORTS.late)];
  await lab.restartAgent('entry', () =>
    atExit('PUT', `${routeOf(PORTS.inherited)}?reset_flows=true`, { priority: 5 }),
  );
  await within('it ends', async () => (await says(chosen, 'x')) === 'ended');
  t.equal(await says(other, 'x'), 'echoed');
});
