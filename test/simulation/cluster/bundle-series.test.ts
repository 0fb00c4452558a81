/** Successive bundles of one cluster, while root on a branch changes that branch's past. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import Database from 'better-sqlite3';
import t from 'tap';
import { rowOf } from '../../../events/log/rows.ts';
import { iso } from '../../cluster/ask-past.ts';
import { run } from '../../cluster/world.ts';
import { temporaryDirectory } from '../../unit/events/given-log.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';

t.setTimeout(300_000);
const directory = temporaryDirectory(t);
const pathOf = (name: string): string => join(directory, `${name}.tar.gz`);
const SAMPLE = join(import.meta.dirname, '../../../ops/docs/audit-sample/audit.tar.gz');

/** Gives the events from the first change of a route to the second the stored time of the second. */
function redate(path: string): void {
  const db = new Database(path);
  const trigger = db.prepare("SELECT sql FROM sqlite_schema WHERE name = 'events_no_update'").pluck().get();
  const rows = db.prepare('SELECT * FROM events').all();
  const [first, last] = rows.filter(({ body }) => JSON.parse(body).type === 'route.updated');
  const update = db.prepare('UPDATE events SET recorded_at_ms = ?, checksum = ? WHERE position = ?');
  db.exec('DROP TRIGGER events_no_update');
  for (const row of rows.slice(first.position - 1, last.position))
    update.run(last.recorded_at_ms, rowOf(row, row.body, last.recorded_at_ms)[2], row.position);
  db.exec(trigger);
  db.close();
}

const said = await withSimulatedCluster(star(2), 2, async (cluster, world) => {
  const { acts, sleep } = cluster;
  const hq = (line: string) => run(cluster, 'hq', ...line.split(' '));
  const bundle = (name: string, flags = '') =>
    hq(`audit export --all --file ${pathOf(name)} ${flags}`.trim());
  const verify = (name: string, against: string, ...more: string[]) =>
    cluster.arctic('hq', 'audit', 'verify', pathOf(name), '--against', against, ...more);
  const verdict = async (name: string, against: string) =>
    JSON.parse((await verify(name, pathOf(against), '--json')).stdout);

  await hq('services update from-branch-2 --name a\u009bb');
  const [{ dest_cidr }] = JSON.parse(await hq('routes list --service from-branch-1 --json'));
  await sleep(20_000);
  const backup = await acts.copy('branch-2');
  for (const cidr of ['10.99.0.0/24', dest_cidr]) {
    await hq(`routes update 1 --service from-branch-1 --yes --dest-cidr ${cidr}`);
    await sleep(27_000);
  }
  await bundle('first');
  // An assertion here would let tap end the file.
  const absent = await verify('first', pathOf('absent'));
  await sleep(30_000);
  await bundle('second', `--since ${iso(cluster.now() - 10_000)}`);

  await acts.destroy('branch-2');
  await acts.restore('branch-2', backup);
  await acts.start('branch-2');
  await sleep(40_000);
  await bundle('restored');

  await acts.stop('branch-1', 'stop');
  redate(join(world.host('branch-1').env['DATA_DIR'], 'arctic.db'));
  await acts.start('branch-1');
  await sleep(40_000);
  await bundle('redated');
  return {
    absent,
    second: await verdict('second', 'first'),
    text: await verify('second', pathOf('first')),
    reversed: await verdict('first', 'second'),
    restored: await verdict('restored', 'second'),
    redated: await verdict('redated', 'restored'),
    alone: await cluster.arctic('hq', 'audit', 'verify', pathOf('redated')),
    foreign: await verify('second', SAMPLE),
  };
});

const plaintextIn = (name: string): number =>
  JSON.parse(
    spawnSync('tar', ['-xzOf', pathOf(name), 'arctic-audit/report.json']).stdout.toString(),
  ).services.find((one) => one.name === 'from-branch-1').possible.ms;

t.test('a bundle continues an earlier one, also with a control character in a name', async (t) => {
  t.match(said.second, { sound: true, complete: true, warnings: [/^neither report covers the time from /] });
  t.same([said.second.continues.members.sort(), said.second.redated], [['branch-1', 'branch-2', 'hq'], []]);
  t.match(said.text, { code: 0, stdout: /\nEvery history continues the one in \S+first\.tar\.gz, which/ });
});

t.test('it continues neither a later bundle nor that of another cluster', async (t) => {
  t.match(said.reversed, { sound: false, bundle_faults: [/second\.tar\.gz was sealed later/] });
  t.match(said.absent, { code: 2, stderr: /no\ssuch\sfile/ });
  t.match(said.foreign, { code: 1, stdout: /audit\.tar\.gz is of another cluster/ });
});

t.test('a restore breaks the series with a warning', async (t) => {
  t.match(said.restored, {
    sound: true,
    continues: { broken: ['branch-2'] },
    warnings: [/^branch-2 has lost or replaced the last \d+ events .* in a restore/],
  });
  t.same(said.restored.redated, []);
});

t.test('a branch that changes its stored times keeps its plaintext, and is named', async (t) => {
  t.ok(plaintextIn('first') >= 27_000);
  t.ok(plaintextIn('redated') >= plaintextIn('first'));
  t.match(said.alone.stdout, /Warning: branch-1 has changed the times of \d+ events? between /);
  t.match(said.redated, {
    sound: false,
    redated: [{ name: 'branch-1' }],
    bundle_faults: [/^branch-1 has changed the time of an event that \S+restored\.tar\.gz has at /],
  });
});
