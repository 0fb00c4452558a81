/** The audit of a whole cluster with limited branches behind NAT, by an auditor who has only the scope audit.read. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { packBundle, unpackBundle, writePart } from '../../../cli/audit/archive.ts';
import { sealFile, sumsFile } from '../../../events/audit/bundle.ts';
import { iso } from '../../cluster/ask-past.ts';
import { call, run } from '../../cluster/world.ts';
import { temporaryDirectory } from '../../unit/events/given-log.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';

t.setTimeout(300_000);
const VERIFIER = join(import.meta.dirname, '../../../ops/docs/audit-sample/verify.py');
const directory = temporaryDirectory(t);
const file = join(directory, 'audit.tar.gz');
const plan = star(3);

const said = await withSimulatedCluster(plan, 1, async (cluster) => {
  const { services, to } =
    plan.workloads.find((one) => one.services[0]?.entry === 'branch-1') ?? plan.workloads[0];
  const [service, address] = [services[0].name, to[0]];
  const route = ['routes', 'update', '1', '--service', service, '--yes'];
  const [{ dest_cidr }] = JSON.parse(
    await run(cluster, 'hq', 'routes', 'list', '--service', service, '--json'),
  );
  const made = await call(cluster, 'hq', 'POST', '/v1/credentials', {
    name: 'auditor',
    scopes: ['audit.read'],
  });
  const times = {};
  async function lasts(name: string, ms: number) {
    await cluster.sleep(ms / 2);
    times[name] = iso(cluster.now());
    await cluster.sleep(ms / 2);
  }
  await lasts('well', 40_000);
  await run(cluster, 'hq', ...route, '--dest-cidr', '10.99.0.0/24', '--reason', '=CHG-1');
  await lasts('typo', 20_000);
  await run(cluster, 'hq', ...route, '--dest-cidr', dest_cidr);
  await cluster.sleep(5_000);
  await cluster.acts.stop('hq', 'stop');
  await lasts('outage', 60_000);
  await cluster.acts.start('hq');
  await cluster.sleep(60_000);
  const killedAt = cluster.now();
  await cluster.acts.stop('branch-3', 'kill');
  await lasts('quiet', 150_000);

  const form = new URLSearchParams({
    grant_type: 'client_credentials',
    client_id: made.client_id,
    client_secret: made.client_secret,
  });
  const token = JSON.parse(
    (await cluster.request('hq', 'POST', '/v1/oauth/token', { body: form })).text,
  ).access_token;
  const arctic = (line: string) => cluster.arctic('hq', ...line.split(' '));
  const exported = await arctic(`audit export --all --file ${file} --token ${token}`);
  const keyOf = async (site: string) => (await call(cluster, site, 'GET', '/v1/cluster/identity')).public_key;
  const [key, branchKey] = [await keyOf('hq'), await keyOf('branch-1')];
  const both = async (line: string) => ({
    live: await arctic(line),
    offline: await arctic(`${line} --db ${file}`),
  });
  const which = (time: string) => both(`which ${address} --at ${times[time]} --peer branch-1 --json`);
  const single = (name: string, flags: string) =>
    arctic(`audit export --file ${join(directory, name)} ${flags}`.trim());
  /** The holder of a credential edits the index, and has the agent seal the bundle again. */
  async function resealed(edit: (index) => unknown) {
    const place = mkdtempSync(join(directory, 'forged-'));
    const { parts } = await unpackBundle(file, place);
    const [index, ...others] = parts.slice(0, -2);
    const fields = JSON.parse(readFileSync(index.path, 'utf8'));
    edit(fields);
    const write = (name: string, text: string) => writePart(name, join(place, name), [text]);
    const files = [await write(index.name, JSON.stringify(fields)), ...others];
    const sums = await write(
      'SHA256SUMS',
      sumsFile(new Map(files.map(({ name, sha256 }) => [name, sha256]))),
    );
    const seal = await call(cluster, 'hq', 'POST', '/v1/audit/seal', { sha256: sums.sha256 });
    await packBundle(
      [...files, sums, await write('seal.json', sealFile(seal))],
      seal.sealed_at,
      join(place, 'audit.tar.gz'),
    );
    return arctic(`audit verify ${join(place, 'audit.tar.gz')} --root-key ${key}`);
  }
  const { copies } = await call(cluster, 'hq', 'GET', '/v1/copies');
  const dead = copies.find(({ name }) => name === 'branch-3');
  const request = `/v1/problems?since=${times['well']}&at=${times['quiet']}`;
  const ofCopy = await call(
    cluster,
    'hq',
    'GET',
    `/v1/copies/${dead.peer_id}/query?${new URLSearchParams({ request })}`,
  );
  await single('branch.jsonl', '--peer branch-1');
  await single('concise.csv', '--concise');
  await single('hq.jsonl', '');
  return {
    ofLimited: await call(cluster, 'branch-1', 'GET', '/v1/copies'),
    ...{ copies, dead, ofCopy, killedAt, exported, key, service, dest_cidr, times, auditor: made.client_id },
    verified: await arctic(`audit verify ${file} --root-key ${key}`),
    witnessed: await arctic(`audit verify ${file} --root-key ${key},${branchKey} --witnesses 1 --json`),
    which: [await which('well'), await which('typo'), await which('outage'), await which('quiet')],
    history: await both(`history ${service} --json`),
    replay: await both(`replay --until ${times['typo']} --projection routes --json`),
    ofMissing: await arctic(`which ${address} --at ${times['well']} --peer branch-3 --db ${file}`),
    ofExport: await arctic(`history ${dest_cidr} --db ${join(directory, 'branch.jsonl')}`),
    twoHosts: await arctic(`audit verify ${join(directory, 'hq.jsonl')} ${join(directory, 'branch.jsonl')}`),
    concise: await arctic(
      `audit verify ${join(directory, 'concise.csv')} --against ${join(directory, 'hq.jsonl')}`,
    ),
    forged: [
      await resealed(({ members: [, one, two] }) => {
        [one.file, two.file] = [two.file, one.file];
      }),
      await resealed(({ members }) => members.pop()),
    ],
    refused: [
      await arctic('audit export --all'),
      await arctic(`audit export --all --file ${file} --since 5`),
      await arctic(`audit export --all --file ${file} --actor system`),
    ],
  };
});

mkdirSync(join(directory, 'open'));
const tar = spawnSync('tar', ['-xzf', file, '-C', join(directory, 'open')]);
const inside = (name: string) => join(directory, 'open/arctic-audit', name);
const independent = (path: string) => spawnSync('python3', [VERIFIER, path, said.key], { encoding: 'utf8' });

t.test('the bundle names the member that is missing', async (t) => {
  t.match(said.exported, {
    code: 4,
    stderr: /Wrote the history of 3 of 4 members to .*\nWarning: the bundle lacks branch-3: .*\n$/,
  });
  t.match(said.verified, { code: 0, stdout: /verifies, but lacks 1 of 4 members: branch-3\.\n$/ });
  t.match(said.verified.stdout, `at the request of ${said.auditor}`);
  t.match(said.verified.stdout, /branch-1 +\d+ events up to .*, countersigned by \d member/);
  t.same(JSON.parse(said.witnessed.stdout).bundle_faults, [
    'branch-3 is missing, so no witness has countersigned its history',
  ]);
  t.same(
    said.refused.map(({ code }) => code),
    [2, 2, 2],
  );
});

t.test('the head office answers for a dead branch from its copy, and a branch has no copies', async (t) => {
  t.same(said.copies.map(({ name }) => name).sort(), ['branch-1', 'branch-2', 'branch-3']);
  const age = said.killedAt - Date.parse(said.dead.until);
  t.ok(age >= 0 && age < 30_000, `the copy ends ${age} ms before the kill`);
  t.match(said.ofCopy, { host: 'branch-3' });
  t.ok(said.ofCopy.periods.some(({ cause }) => cause === 'exit_down'));
  t.match(said.ofCopy.downtimes, [{ cause: 'log_ended', from: said.dead.until, until: null }]);
  t.same(said.ofLimited, { copies: [] });
});

t.test('a new seal hides neither swapped histories nor an omitted member', async (t) => {
  t.match(said.forged, [
    { code: 1, stdout: /branch-2\.jsonl: it is the history of peer_\w+, not of peer_/ },
    { code: 1, stdout: /the member branch-3 is not listed/ },
  ]);
});

t.test('ordinary tools open and check it, and so does the verifier of the manual', async (t) => {
  t.equal(tar.status, 0);
  t.equal(spawnSync('sha256sum', ['--check', '--strict', 'SHA256SUMS'], { cwd: inside('') }).status, 0);
  t.match(independent(file), {
    status: 0,
    stdout: /branch-1: \d+ events, [1-9] witnesses\n[\s\S]*branch-3: MISSING/,
  });
  t.notMatch(readFileSync(inside('members/hq.jsonl'), 'utf8'), '"license":{');
});

t.test('the report tells each fault once, in plain words', async (t) => {
  const report = readFileSync(inside('report.csv'), 'utf8');
  t.match(report, /"branch-3","this report lacks the record of branch-3: .*"report\.missing"/);
  t.equal(report.match(/"hq was down from .*"incident\./g)?.length, 1);
  t.match(
    report,
    `"branch-1","service ${said.service}: bypassed and NOT encrypted: no route covered the network (any -> ${said.dest_cidr}, after a route was changed); 20 s`,
  );
  t.match(report, /10\.99\.0\.0\/24.* -- reason: =CHG-1"/);
  t.match(report, /"on branch-1 from .* to .*no route covered the network .*"incident\./);
  t.notMatch(report, /newer Arctic|reconcile\.applied|log ends/);
  const routes = readFileSync(inside('routes.csv'), 'utf8');
  t.match(routes, new RegExp(`"${said.service}","1","branch-1","[^"]+","${said.dest_cidr}","[1-9]\\d*",`));
  t.match(routes, /"branch-3",.*"not measured by branch-3: /);
});

t.test('history, which and replay answer from the bundle as the agents did', async (t) => {
  const json = ({ stdout }) => JSON.parse(stdout);
  t.same(
    said.which.map(({ offline }) => json(offline).verdict.cause),
    [null, 'no_route', 'exit_down', null],
  );
  for (const { live, offline } of said.which)
    t.same([json(offline).verdict, json(offline).past], [json(live).verdict, json(live).past]);
  const [live, offline] = [said.history.live, said.history.offline].map((one) => json(one).periods);
  t.ok(live.length > 2);
  t.same(
    offline.filter(({ cause }) => cause !== 'log_ended'),
    live,
  );
  t.same(json(said.replay.offline).state, json(said.replay.live).state);
  t.match(said.replay.offline.stdout, '10.99.0.0/24');
  t.match(said.ofMissing, { code: 1, stderr: /branch-3 cannot be queried: the bundle lacks its history/ });
  t.match(said.ofExport, { code: 0, stdout: /NOT encrypted/ });
});

t.test('the exports of two hosts are no broken series, and a concise report has no routine', async (t) => {
  t.match(said.twoHosts, { code: 0, stdout: /2 files form one continuous history for each of 2 hosts/ });
  const report = readFileSync(join(directory, 'concise.csv'), 'utf8');
  t.match(report, /reason: =CHG-1/);
  t.notMatch(report, /newer Arctic|reconcile\.applied/);
  t.match(independent(join(directory, 'concise.csv')), { status: 0 });
  t.match(said.concise, { code: 0, stdout: /The report includes every event in its time range/ });
});
