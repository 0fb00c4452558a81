/** The audit of a whole cluster with limited branches behind NAT, by an auditor who has only the scope audit.read. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { packBundle, unpackBundle, writePart } from '../../../cli/audit/archive.ts';
import { openBundle } from '../../../cli/audit/bundle.ts';
import { verdictOn } from '../../../cli/audit/verify-bundle.ts';
import { sealFile, sumsFile } from '../../../src/audit/bundle.ts';
import { reportPage } from '../../../src/audit/report-page.ts';
import { readBuild } from '../../../src/version.ts';
import { iso } from '../../cluster/ask-past.ts';
import { call, run } from '../../cluster/world.ts';
import { temporaryDirectory } from '../../unit/events/given-log.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';

t.setTimeout(300_000);
const VERIFIER = join(import.meta.dirname, '../../../ops/docs/audit-sample/verify.py');
const directory = temporaryDirectory(t);
const file = join(directory, 'audit.tar.gz');
const later = join(directory, 'later.tar.gz');
const plan = star(3);
const tarFile = (path: string, name: string): string =>
  spawnSync('tar', ['-xzOf', path, `arctic-audit/${name}`], { encoding: 'utf8' }).stdout;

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
  /** The holder of a credential edits the files, and has the agent seal the bundle again. Undefined drops a file. */
  async function resealed(edits: Record<string, (text: string) => string | undefined>) {
    const place = mkdtempSync(join(directory, 'forged-'));
    const write = (name: string, text: string) =>
      writePart(name, join(place, name.replace('/', '-')), [text]);
    const files = [];
    for (const part of (await unpackBundle(file, place)).parts.slice(0, -2)) {
      const text = (edits[part.name] ?? String)(readFileSync(part.path, 'utf8'));
      if (text !== undefined) files.push(await write(part.name, text));
    }
    const sums = await write(
      'SHA256SUMS',
      sumsFile(new Map(files.map(({ name, sha256 }) => [name, sha256]))),
    );
    const seal = await call(cluster, 'hq', 'POST', '/v1/audit/seal', { sha256: sums.sha256 });
    const path = join(place, 'audit.tar.gz');
    await packBundle([...files, sums, await write('seal.json', sealFile(seal))], seal.sealed_at, path);
    return path;
  }
  const inJson = (edit: (fields) => unknown) => (text: string) => {
    const fields = JSON.parse(text);
    edit(fields);
    return JSON.stringify(fields);
  };
  const dropping = (pattern: RegExp) => (text: string) =>
    text
      .split(/(?<=\n)/)
      .filter((row) => !pattern.test(row))
      .join('');
  let reworded: string;
  /** As a later release would see the report of this one. */
  const rewording = (edit: (summary) => unknown) => ({
    'report.html': () => {
      reworded = inJson(edit)(tarFile(file, 'report.json'));
      return reportPage(JSON.parse(reworded));
    },
    'report.json': () => reworded,
  });
  const reword = (summary) => Object.assign(summary.incidents[0], { text: 'in other words' });
  const gone = () => undefined;

  /** branch-2 loses a period of plaintext with its disk, and branch-1 is removed. */
  async function laterBundle() {
    // With `reject`, the network would stay blocked without its route.
    await run(cluster, 'hq', 'services', 'update', 'from-branch-2', '--on-failure', 'direct', '--yes');
    await cluster.sleep(5_000);
    const backup = await cluster.acts.copy('branch-2');
    const other = ['routes', 'update', '1', '--service', 'from-branch-2', '--yes', '--dest-cidr'];
    const [route] = JSON.parse(
      await run(cluster, 'hq', 'routes', 'list', '--service', 'from-branch-2', '--json'),
    );
    await cluster.sleep(5_000);
    for (const cidr of ['10.98.0.0/24', route.dest_cidr]) {
      await run(cluster, 'hq', ...other, cidr);
      await cluster.sleep(12_000);
    }
    await cluster.acts.destroy('branch-2');
    await cluster.acts.restore('branch-2', backup);
    await cluster.acts.start('branch-2');
    await cluster.sleep(40_000);
    await run(cluster, 'hq', 'peers', 'delete', 'branch-1', '--yes');
    await cluster.sleep(5_000);
    await arctic(`audit export --all --file ${later}`);
    return arctic(`audit verify ${later} --json`);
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
    fates: plan.workloads.map((one) => [one.services[0].name, cluster.witnessed(one).fates.tcp]),
    forged: {
      swapped: await resealed({
        'bundle.json': inJson(({ members: [, one, two] }) => {
          [one.file, two.file] = [two.file, one.file];
        }),
      }),
      unlisted: await resealed({ 'bundle.json': inJson(({ members }) => members.pop()) }),
      edited: await resealed({
        'report.csv': dropping(/"traffic\.direct"/),
        'periods.csv': dropping(/"plaintext"/),
        'routes.csv': dropping(/"branch-1"/),
        ...rewording(({ services }) => Object.assign(services[0].plaintext, { ms: 0 })),
      }),
      flattered: await resealed({
        'availability.csv': dropping(/"branch-3"/),
        ...rewording(({ opening }) => Object.assign(opening.sites.at(-1), { down_ms: 0 })),
      }),
      reworded: await resealed(rewording(reword)),
      backdated: await resealed({
        ...rewording(reword),
        'bundle.json': inJson((index) => Object.assign(index, { written_by: '1.9.9' })),
      }),
      downgraded: await resealed({
        'bundle.json': inJson((index) => Object.assign(index, { format: 'arctic-bundle/1' })),
        'report.csv': dropping(/"traffic\.direct"/),
        ...{ 'report.html': gone, 'report.json': gone, 'periods.csv': gone, 'copies/branch-3.jsonl': gone },
        'availability.csv': gone,
      }),
    },
    audits: (await call(cluster, 'hq', 'GET', '/v1/events?type=audit.exported,audit.sealed')).events,
    refused: [
      await arctic('audit export --all'),
      await arctic(`audit export --all --file ${file} --since 5`),
      await arctic(`audit export --all --file ${file} --actor system`),
    ],
    later: await laterBundle(),
  };
});

mkdirSync(join(directory, 'open'));
const tar = spawnSync('tar', ['-xzf', file, '-C', join(directory, 'open')]);
const inside = (name: string) => join(directory, 'open/arctic-audit', name);
const independent = (path: string) => spawnSync('python3', [VERIFIER, path, said.key], { encoding: 'utf8' });

t.test('the bundle names the member that is missing', async (t) => {
  t.match(said.exported, {
    code: 4,
    stderr:
      /Wrote the history of 3 of 4 members to .*\n.*\nWarning: the bundle has only a copy of the record of branch-3, up to .*\n$/,
  });
  t.match(said.verified, { code: 0, stdout: /verifies, but lacks 1 of 4 members: branch-3\.\n$/ });
  t.match(
    said.verified.stdout,
    /Warning: the bundle lacks the record of branch-3 from .* to .*: not reachable/,
  );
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

async function verdictOf(path: string, version = readBuild().version) {
  const bundle = await openBundle(path, mkdtempSync(join(directory, 'verified-')), [said.key]);
  const { bundle_faults, report_check } = await verdictOn(bundle, undefined, version, () => {});
  return `${report_check}: ${bundle_faults.join('; ').replaceAll(' does not follow from the histories in the bundle', '')}`;
}

t.test('a new seal hides neither swapped histories nor an omitted member', async (t) => {
  t.match(
    await verdictOf(said.forged.swapped),
    /branch-2\.jsonl: it is the history of peer_\w+, not of peer_/,
  );
  t.match(await verdictOf(said.forged.unlisted), /the member branch-3 is not listed/);
});

t.test('an edited report fails under a new seal, whichever version it claims', async (t) => {
  const { edited, flattered, reworded, backdated, downgraded } = said.forged;
  t.equal(await verdictOf(flattered), 'exact: report.html; report.json; availability.csv');
  t.equal(await verdictOf(flattered, '99.0.0'), 'figures: report.json; availability.csv');
  t.equal(await verdictOf(edited), 'exact: report.html; report.json; periods.csv; report.csv; routes.csv');
  t.equal(await verdictOf(backdated), 'exact: report.html; report.json');
  t.match(await verdictOf(downgraded), /^rows: report\.csv lacks \d+ rows of changes or plaintext/);
  t.equal(await verdictOf(reworded, '99.0.0'), 'figures: ', 'a later release accepts other words');
  t.match(
    await verdictOf(edited, '99.0.0'),
    /^figures: report\.json; periods\.csv; routes\.csv; report\.csv lacks/,
  );
});

t.test('exports and seals are events, with their authors', async (t) => {
  const seal = JSON.parse(readFileSync(inside('seal.json'), 'utf8'));
  const actor = { id: said.auditor };
  t.match(said.audits.slice(0, 5), [
    { type: 'audit.exported', actor, data: { format: 'jsonl', without_license: true } },
    ...said.copies.map(({ peer_id }) => ({
      type: 'audit.exported',
      actor,
      entity: peer_id,
      data: { format: 'copy' },
    })),
    { type: 'audit.sealed', actor, data: { sha256: seal.sha256 } },
  ]);
});

const OVERLAPPING = ['counted', 'possible'];
const periodsIn = (path: string) =>
  tarFile(path, 'periods.csv')
    .split('\r\n')
    .slice(1, -1)
    .map((row) => {
      const [service, site, start, end, seconds, traffic, extent, cause] = row.slice(1).split('","');
      const [from, until] = [start, end].map((time) => Date.parse(`${time}Z`));
      return { service, site, from, until, seconds: Number(seconds), traffic, extent, cause };
    });

t.test("the periods agree with the clients' own records, and the table is their sum", async (t) => {
  const periods = periodsIn(file);
  const { services } = JSON.parse(tarFile(file, 'report.json'));
  const [FATES, wrong] = [{ encrypted: 'carried', plaintext: 'direct', rejected: 'blocked' }, []];
  for (const [name, fates] of said.fates) {
    const all = periods.filter(({ service }) => service === name);
    const own = all.filter(({ traffic }) => !OVERLAPPING.includes(traffic));
    const unrouted = all.filter(({ cause }) => cause === 'no_route');
    t.strictSame(
      own.slice(1).map(({ from }) => from),
      own.slice(0, -1).map(({ until }) => until),
      `${name} has no hole`,
    );
    for (const { from, until, traffic, extent } of own.filter(
      (one) => one.seconds > 10 && one.traffic !== 'unknown',
    ))
      for (let ms = from + 3_000; ms < until - 3_000; ms += 1_000) {
        const fate = fates.find((one) => one.from <= ms && ms < one.until)?.fate;
        const isUnrouted = unrouted.some((one) => one.from <= ms && ms < one.until);
        const due = isUnrouted ? ['direct', 'mixed'] : [FATES[traffic], extent === 'part' && 'mixed'];
        if (fate && !due.includes(fate)) wrong.push(`${name} at ${iso(ms)}: ${traffic}, but ${fate}`);
      }
    for (const traffic of [...Object.keys(FATES), 'failed', 'unknown', ...OVERLAPPING])
      t.equal(
        services.find((one) => one.name === name)[traffic].ms,
        all.reduce((ms, one) => ms + (one.traffic === traffic ? one.until - one.from : 0), 0),
      );
  }
  t.strictSame(wrong.slice(0, 5), []);
  t.same(
    new Set(periods.map(({ traffic }) => traffic)),
    new Set([...Object.keys(FATES), 'failed', 'unknown', ...OVERLAPPING]),
  );
  t.match(
    periods.findLast(({ traffic }) => !OVERLAPPING.includes(traffic)),
    { site: 'branch-3', traffic: 'unknown', from: Date.parse(said.dead.until) },
  );
});

t.test('a removed, a dead and a restored branch keep their past in a later bundle', async (t) => {
  const [before, after] = [file, later].map((path) =>
    periodsIn(path).filter(({ traffic }) => traffic !== 'encrypted'),
  );
  const past = before.filter(({ traffic }) => traffic !== 'unknown');
  t.strictSame(
    after
      .filter(({ from }) => from < Date.parse(said.times['quiet']))
      .filter(({ traffic }) => traffic !== 'unknown'),
    past,
  );
  t.match(
    past.filter(({ cause }) => cause === 'no_route'),
    [{ site: 'branch-1', traffic: 'possible' }],
  );
  const lost = after.filter(
    ({ site, from }) => site === 'branch-2' && from > Date.parse(said.times['quiet']),
  );
  const leak = lost.find(({ cause }) => cause === 'no_route');
  t.match(leak, { traffic: 'possible' });
  t.notOk(
    lost.some(({ traffic, from, until }) => traffic === 'unknown' && from <= leak.from && leak.from < until),
    'the copy has the time that the restore has lost',
  );
  const verdict = JSON.parse(said.later.stdout);
  t.match(verdict, { sound: true, report_check: 'exact', former: [{ name: 'branch-1', copied_by: 'hq' }] });
  t.strictSame(
    verdict.lacking.map(({ name }) => name),
    ['branch-2', 'branch-3'],
  );
  t.match(independent(later), {
    status: 0,
    stdout: /branch-1: FORMER[\s\S]*(branch-2: a copy up to .*\n){2}/,
  });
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
  t.match(report, /"branch-3","this report has a copy of the record of branch-3 up to .*"report\.missing"/);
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
  t.match(said.ofMissing, { code: 0, stdout: /on branch-3 at / });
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
