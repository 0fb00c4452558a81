/** The gate of a release, and the scripts of the workflow that publishes it. */
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { KERNEL_SUITES } from '../../../ops/lab/kernels/suites.ts';
import { put } from '../../../ops/package/tree.ts';
import { demandResults, readCandidate, testedList } from '../../../ops/release/gate.ts';
import { ROOT } from '../../../ops/test/checks.ts';
import { readInputs } from '../../../ops/test/inputs.ts';
import { partOf, runnerSettings, wholeSuite } from '../../../ops/test/suite.ts';
import { temporaryDirectory } from '../events/given-log.ts';

const GATEWAY = 'test/e2e/firewalls/gateway.test.ts';
const VARIANTS = ['on Linux 5.10', 'on Linux 6.1', 'on Linux 6.12', 'with sanitizers'];
const FILES = {
  'package.json': '{"version": "2.1.0"}',
  'CHANGELOG.md': '# Changelog\n\n## 2.1.0\n\n### Upgrade steps\n\n- None.\n\n## 2.0.0\n\n- Older.\n',
  'src/main.ts': '',
  'test/unit/a.test.ts': '',
  'test/fuzz/b.test.ts': '',
  'test/e2e/package/arm64.long.test.ts': '',
  [GATEWAY]: '',
};
const COMMIT = 'git add -A; git -c user.name=test -c user.email=test@example.com commit -qm change';
const sh = (cwd, script) => execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' }).trim();

function repository(t) {
  const root = temporaryDirectory(t);
  for (const [path, text] of Object.entries(FILES)) put(join(root, path), text);
  sh(root, `git -c init.defaultBranch=main init -q; ${COMMIT}`);
  return root;
}

function passes(root, environment = runnerSettings(true)) {
  const inputsOf = readInputs(root, environment);
  const cost = { ms: 60_000, cpuMs: 30_000, host: 'a host' };
  return wholeSuite(root).map((name) => ({ name, inputs: inputsOf(name), passed: true, ...cost }));
}

t.test('the gate passes with every result, and lists them', async (t) => {
  const root = repository(t);
  const candidate = readCandidate(root, 'v2.1.0');
  t.equal(candidate.notes, '### Upgrade steps\n\n- None.\n');
  const list = testedList(candidate, demandResults(root, passes(root)));
  t.match(list, `Arctic 2.1.0, commit ${sh(root, 'git rev-parse HEAD')}\n`);
  t.match(list, '\nlong tier: 2 passed, 2.0 min, 1.0 min of CPU\n');
  for (const label of VARIANTS) t.match(list, `\n${label}: 1 passed, 1.0 min`);
  for (const name of [
    'types',
    ...VARIANTS.map((label) => `${GATEWAY} ${label}`),
    ...Object.keys(FILES).slice(3),
  ])
    t.match(list, `\n${name}\t60.0 s\ta host\n`);
});

t.test('the gate refuses a missing, failed, stale or narrowed result', async (t) => {
  const root = repository(t);
  const all = passes(root);
  const refuses = (record, text) => t.throws(() => demandResults(root, record), text);
  for (const one of all) {
    refuses(all.toSpliced(all.indexOf(one), 1), {
      message: `1 of ${all.length} results are missing for this tree:\n  ${one.name}: never ran`,
    });
    refuses([...all, { ...one, passed: false }], { message: `${one.name}: failed` });
  }
  const everything = new RegExp(`^${all.length} of ${all.length} .*another tree or with other seeds`, 's');
  refuses(passes(root, runnerSettings(false)), everything);
  refuses(passes(root, { ...runnerSettings(true), TAP_GREP: '/one/' }), everything);
  appendFileSync(join(root, 'src/main.ts'), ' ');
  refuses(all, everything);
});

t.test("an edit of a test outdates its own variants, and not another test's", async (t) => {
  const root = repository(t);
  const outdatedBy = (file) => {
    const before = passes(root);
    appendFileSync(join(root, file), ' ');
    return passes(root).flatMap(({ name, inputs }, at) =>
      inputs !== before[at].inputs && name.startsWith('test/') ? name : [],
    );
  };
  t.same(outdatedBy('test/unit/a.test.ts'), ['test/unit/a.test.ts']);
  t.same(outdatedBy(GATEWAY), [GATEWAY, ...VARIANTS.map((label) => `${GATEWAY} ${label}`)]);
});

t.test('every file of the kernel suites exists', async (t) => {
  t.same(
    KERNEL_SUITES.filter((file) => !existsSync(join(ROOT, file))),
    [],
  );
});

t.test('a candidate is a clean commit with its changelog and its tag', async (t) => {
  const root = repository(t);
  t.throws(() => readCandidate(root, 'v2.1.1'), /Tag it as v2\.1\.0/);
  put(join(root, 'src/new.ts'), '');
  t.throws(() => readCandidate(root), /Commit or remove.*src\/new\.ts/s);
  sh(root, `sed -i s/2.1.0/2.2.0/ package.json; ${COMMIT}`);
  t.throws(() => readCandidate(root), /must begin with a section '## 2\.2\.0'/);
});

t.test('the parts of the suite have each name once', async (t) => {
  const suite = wholeSuite(ROOT);
  t.same([1, 2, 3].flatMap((number) => partOf(suite, `${number}/3`)).sort(), suite.toSorted());
  for (const part of ['0/3', '4/3', '2', '']) t.throws(() => partOf(suite, part), /is not a part/);
});

/** Runs a script of the workflow with a stand-in for one program, and gives the stand-in's output too. */
function runScript(directory, [script, ...argv], [program, body], variables) {
  const calls = join(directory, 'calls');
  rmSync(calls, { force: true });
  put(join(directory, 'bin', program), `#!/bin/sh\nexec >>${calls}\necho "$*"\n${body}\n`, 0o755);
  const env = { PATH: `${directory}/bin:${process.env['PATH']}`, ...variables };
  const options = { cwd: directory, env, encoding: 'utf8' };
  const { status, stderr } = spawnSync(join(ROOT, 'ops/release', script), argv, options);
  return { status, stderr, calls: existsSync(calls) ? readFileSync(calls, 'utf8') : '' };
}

t.test('the build joins the results, and signs only with the given key', async (t) => {
  const directory = temporaryDirectory(t);
  const gpg = 'gpg --batch --quiet --homedir keys';
  const key = sh(
    directory,
    `mkdir -m 700 keys; ${gpg} --passphrase= --quick-generate-key test ed25519 sign never
    ${gpg} --armor --export-secret-keys; gpgconf --homedir keys --kill all`,
  );
  for (const part of ['a', 'b']) put(join(directory, 'results', part, 'results.jsonl'), `\n${part}`);
  const signs = 'gpg --batch -u "$SIGNING_KEY" -a -o - -b /dev/null; env';
  const build = (SIGNING_SECRET_KEY) =>
    runScript(directory, ['build.sh', 'v2.1.0', 'results'], ['npm', signs], {
      SIGNING_SECRET_KEY,
      ARCTIC_CACHE: join(directory, 'cache'),
    });
  t.match(build(''), { status: 1, stderr: /SIGNING_SECRET_KEY is not set/, calls: /^$/ });
  const { status, calls } = build(key);
  t.equal(status, 0);
  t.match(calls, /^run --silent release -- --tag=v2\.1\.0\n-+BEGIN PGP SIGNATURE/);
  t.notMatch(calls, 'PRIVATE KEY');
  t.notOk(existsSync(/^GNUPGHOME=(.+)/m.exec(calls)[1]), 'the keyring is gone');
  t.equal(readFileSync(join(directory, 'cache/results.jsonl'), 'utf8'), '\na\nb');
});

t.test('only whole artifacts of the gate are published', async (t) => {
  const directory = temporaryDirectory(t);
  const build = join(directory, 'build');
  const gh = 'case $2 in view) exit 1 ;; edit) cat "$6" ;; esac';
  const publish = () =>
    runScript(directory, ['publish.sh', 'v2.1.0', 'build', 'https://pages.example/'], ['gh', gh], {
      GITHUB_SERVER_URL: 'https://forge.example',
      GITHUB_REPOSITORY: 'o/r',
    });
  put(join(build, 'a.deb'), 'package');
  put(join(build, 'NOTES.md'), '[Backups](ops/docs/backup.md)\n');
  t.match(publish(), { status: 1, stderr: /no TESTED\.txt/, calls: /^$/ });
  sh(build, 'touch TESTED.txt; sha256sum a.deb TESTED.txt >SHA256SUMS');
  const { status, calls } = publish();
  t.equal(status, 0);
  t.match(
    calls,
    /create v2\.1\.0 --draft .*\nrelease upload .* a\.deb TESTED\.txt\nrelease edit .*--draft=false/,
  );
  t.match(calls, '] https://pages.example stable main');
  t.match(calls, '(https://forge.example/o/r/blob/v2.1.0/ops/docs/backup.md)');
  appendFileSync(join(build, 'a.deb'), '.');
  t.match(publish(), { status: 1, calls: /^$/ });
});
