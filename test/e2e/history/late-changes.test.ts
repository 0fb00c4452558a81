/** Both sides of a partition make changes. Afterwards each host tells what it had in force, which write won, and under which number. */

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { heal, split } from '../scenes/split.ts';

t.setTimeout(400_000);

const cluster = await createCluster({
  agents: ['sydney', 'london', 'rome'],
  env: { HEARTBEAT_SECONDS: '1' },
});
const { lab, member, members } = cluster;
t.teardown(() => lab.destroy());
const [SYDNEY, LONDON, ROME] = [0, 1, 2];

const call = async (host: number, method: string, path: string, body?: unknown) =>
  JSON.parse((await callerOf(member(host))(method, path, body)) || 'null');
/** Both outputs, without the parts that differ between runs. */
async function arctic(host: number, ...words: string[]): Promise<string> {
  const { stdout, stderr } = await operator(cluster, host)(...words);
  return (stdout + stderr)
    .replaceAll(/(\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d( UTC)?/g, 'TIME')
    .replaceAll(/, from [\d.]+/g, '')
    .replaceAll(/event \d+/g, 'event N');
}
const agree = () =>
  eventually(
    'the same state on each host',
    async () => {
      const states = await Promise.all(members.map((_, host) => call(host, 'GET', '/v1/cluster/status')));
      const isActive = states.flatMap(({ peers }) => peers).every(({ state }) => state === 'active');
      return isActive && new Set(states.map((one) => one.projection_digest)).size === 1;
    },
    90_000,
  );
const now = () => new Date().toISOString();
const create = async (name: string, dest_cidr: string, exit = LONDON): Promise<string> => {
  const { id } = await call(SYDNEY, 'POST', '/v1/services', {
    name,
    target_peer_id: member(exit).identity.peer_id,
  });
  await addRoute(SYDNEY, id, dest_cidr);
  return id;
};
const addRoute = (host: number, service: string, dest_cidr: string) =>
  call(host, 'POST', `/v1/services/${service}/routes`, { routes: [{ priority: 100, dest_cidr }] });
const networksOf = async (service: string): Promise<readonly string[]> =>
  (await call(SYDNEY, 'GET', `/v1/services/${service}`)).routes.map(
    (route: { dest_cidr: string }) => route.dest_cidr,
  );

await agree();
const web = await create('web', '10.10.0.0/24');
const payroll = await create('payroll', '10.20.0.0/24');
await agree();
const before = now();
await split(lab, ['sydney', 'london'], ['rome']);
await call(ROME, 'DELETE', `/v1/services/${payroll}/routes/1`);
await addRoute(ROME, web, '10.11.0.0/24');
await call(ROME, 'PUT', `/v1/services/${web}`, { bandwidth_limit_mbps: 10 });
await addRoute(SYDNEY, web, '10.12.0.0/24');
await call(SYDNEY, 'PUT', `/v1/services/${web}`, { bandwidth_limit_mbps: 50 });
await sleep(1_500);
const during = now();
await sleep(1_500);
await heal(lab);
await agree();
const after = now();

const DELETION = 'route 1 of payroll deleted (made TIME by rome-admin on rome, took effect on sydney TIME)';

t.test('questions about traffic use the state that was in force', async (t) => {
  const which = await arctic(SYDNEY, 'which', '10.20.0.10', '--at', during);
  t.match(which, '10.20.0.10 on sydney at TIME: route 1 of payroll');
  t.match(which, `the result differs in:\n  ${DELETION}\nNow: not through Arctic`);
  t.match(await arctic(ROME, 'which', '10.20.0.10', '--at', during), /: no route\nNow/);
  const access = await arctic(SYDNEY, 'history', '10.20.0.0/24', '--at', during);
  t.match(access, 'as in force on sydney\n  Any client at sydney could reach 10.20.0.0/24');
  t.match(access, '    ended TIME by rome-admin on rome (made TIME)\n');
  t.match(access, `the result differs in:\n  ${DELETION}\n`);
  for (const at of [before, after])
    for (const path of [
      `which?address=10.20.0.10&at=${at}`,
      `history?of=10.20.0.0/24&since=${at}&until=${at}`,
    ])
      t.equal((await call(SYDNEY, 'GET', `/v1/${path}`)).late, null, 'no note outside the partition');
});

t.test('replay and events list select by either time, and name the difference', async (t) => {
  const diff = ['replay', '--diff-with', during, '--until', after, '--projection', 'routes'];
  const byMaking = await arctic(SYDNEY, ...diff);
  t.match(byMaking, 'No difference.\nNote: changes are selected by when they were made. With --effective');
  t.match(byMaking, DELETION);
  const byEffect = await arctic(SYDNEY, ...diff, '--effective');
  t.match(byEffect, '  - route 1 of payroll');
  t.match(byEffect, /id: 2 -> 4294967298\n.*rome-admin.*\(route\.added /);
  const copy = ['--db', join(member(SYDNEY).agent.dataDir, 'arctic.db')];
  t.equal(await arctic(SYDNEY, ...diff, ...copy), byMaking, 'a database file answers alike');
  const list = ['events', 'list', '--entity', 'payroll', '--origin', 'rome', '--since', during];
  t.match(
    await arctic(SYDNEY, ...list),
    /^No events since TIME\.\nNote: .*\n {2}route 1 of payroll deleted [^\n]*\n$/,
  );
  t.match(
    await arctic(SYDNEY, ...list, '--effective'),
    'rome/rome-admin  route 1 of payroll deleted (took effect here TIME)\n',
  );
});

t.test('the write in force is named, and the loser is marked', async (t) => {
  const winner = 'event N, service web updated: bandwidth_limit_mbps=50';
  for (const words of [['history', 'web'], ['which', '10.10.0.10'], ['status']]) {
    const text = await arctic(SYDNEY, ...words);
    t.match(text, `(bandwidth_limit_mbps lost to ${winner}: written later)`, words.join(' '));
    t.match(text, 'to 50 Mbit/s', words.join(' '));
  }
  t.match(
    await arctic(ROME, 'history', 'web'),
    `to 10 Mbit/s (by rome-admin on rome) (bandwidth_limit_mbps changed again by ${winner})`,
  );
  for (const host of [SYDNEY, ROME])
    t.match(
      await arctic(host, 'compose', 'rollback', '--to', before, '--dry-run'),
      'undoes a change by sydney-admin at TIME: service web updated: bandwidth_limit_mbps=50; a concurrent change by rome-admin on rome was overridden: service web updated: bandwidth_limit_mbps=10\n',
    );
});

t.test('a number that meant two routes changes neither', async (t) => {
  t.match(
    await arctic(SYDNEY, 'history', 'web/2'),
    /route 2 added to web: anywhere -> 10\.11\..*route 4294967298 added to web: anywhere -> 10\.12\.0\.0\/24, priority 100 \(renumbered from 2: /s,
  );
  t.match(
    await arctic(SYDNEY, 'routes', 'update', '2', '--service', 'web', '--priority', '1'),
    'is ambiguous',
  );
  const refusal = await arctic(SYDNEY, 'routes', 'delete', '2', '--service', 'web', '--yes');
  const own = /(rte_\w+) \(anywhere -> 10\.12\./.exec(refusal)?.[1] ?? 'none';
  t.match(
    await arctic(SYDNEY, 'routes', 'delete', own, '--service', 'web', '--yes', '--json'),
    '"deleted": 4294967298',
  );
  t.match(
    await arctic(SYDNEY, 'routes', 'delete', '2', '--service', 'web', '--yes'),
    'of which 1 is deleted',
  );
  t.same(await networksOf(web), ['10.10.0.0/24', '10.11.0.0/24']);
});

t.test('a rollback to the position that the console shows restores that state, from any host', async (t) => {
  await agree();
  t.match(await arctic(SYDNEY, 'compose', 'rollback', '--to', during, '--dry-run'), DELETION);
  const shown = await call(SYDNEY, 'GET', `/v1/timeline/difference?from=${during}`);
  t.match(shown.late, { host: 'sydney', changes: [{ type: 'route.deleted', origin_name: 'rome' }] });
  const offered = ['--to', String(shown.from.position), '--peer', member(SYDNEY).identity.peer_id];
  t.match(await arctic(ROME, 'compose', 'rollback', ...offered, '--yes'), 'Back to position');
  t.same(
    [await networksOf(web), await networksOf(payroll)],
    [['10.10.0.0/24', '10.12.0.0/24'], ['10.20.0.0/24']],
  );
  t.match(await arctic(SYDNEY, 'compose', 'rollback', '--to', during, '--effective'), 'No changes');
});

t.test('former names match, and a service has its routes and the loss of its exit', async (t) => {
  const db = await create('db', '10.30.0.0/24', ROME);
  await call(SYDNEY, 'PUT', `/v1/services/${db}`, { name: 'database' });
  await create('db', '10.31.0.0/24');
  await call(SYDNEY, 'PUT', `/v1/peers/${member(ROME).identity.peer_id}`, { name: 'milan' });
  await call(SYDNEY, 'DELETE', `/v1/peers/${member(ROME).identity.peer_id}?force=true`);
  t.match(
    await arctic(SYDNEY, 'history', 'db'),
    /^History of service db and service database \(formerly db\)\n.*10\.30\.0\.0.*10\.31\.0\.0.*peer milan removed/s,
  );
  t.match(
    await arctic(SYDNEY, 'events', 'list', '--entity', 'database'),
    /route 1 added to database.*peer milan removed/s,
  );
  t.notMatch(await arctic(SYDNEY, 'history', 'web'), 'milan removed');
  t.match(await arctic(SYDNEY, 'history', 'rome'), 'History of peer milan (formerly rome)\n');
  const byActor = await arctic(SYDNEY, 'events', 'list', '--actor', 'rome-admin');
  t.match(byActor, /route 1 of payroll deleted.*'rome-admin' is a former name of credential milan-admin\./s);
  const nobody = 'cli_01JD0000000000000000000000';
  t.match(
    await arctic(SYDNEY, 'events', 'list', '--actor', nobody),
    `no credential or peer has ever had the id ${nobody}.`,
  );
});
