/** The gate of a release, and the scripts of the workflow that publishes it. */
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { KERNEL_SUITES } from '../../../ops/lab/kernels/suites.ts';
import { put } from '../../../ops/package/tree.ts';
import { demandResults, readCandidate } from '../../../ops/release/gate.ts';
import { testedList } from '../../../ops/release/tested.ts';
import { storeCase } from '../../../ops/test/cases.ts';
import { ROOT } from '../../../ops/test/checks.ts';
import { readInputs } from '../../../ops/test/inputs.ts';
import { gateSuite, RUNNER_SETTINGS } from '../../../ops/test/suite.ts';
import { parseName } from '../../../ops/test/variants.ts';
import { temporaryDirectory } from '../events/given-log.ts';

const GATEWAY = 'test/e2e/firewalls/gateway.test.ts';
const SEARCH = 'test/simulation/search.test.ts';
const CASE = `${SEARCH} with SEEDS=5000+`;
const FILES = {
  'package.json': '{"version": "2.1.0"}',
  'CHANGELOG.md': '# Changelog\n\n## 2.1.0\n\n### Upgrade steps\n\n- None.\n\n## 2.0.0\n\n- Older.\n',
  'src/main.ts': '',
  'test/unit/a.test.ts': '',
  'test/fuzz/b.test.ts': '',
  'test/seeds.ts': '',
  [SEARCH]: "import '../seeds.ts';",
  'ops/test/cases.txt': '# None.\n',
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

function passes(root, names = gateSuite(root), environment = RUNNER_SETTINGS) {
  const inputsOf = readInputs(root, environment);
  const cost = { ms: 60_000, cpuMs: 30_000, host: 'a host', at: '2030-01-02T03:04:05.000Z' };
  return names.map((name) => ({ name, inputs: inputsOf(name), passed: true, ...cost }));
}

t.test('TESTED.txt tells what the gate has proved from what only the soak covers', async (t) => {
  const root = repository(t);
  const candidate = readCandidate(root, 'v2.1.0');
  t.equal(candidate.notes, '### Upgrade steps\n\n- None.\n');
  const [search, older, failed] = passes(root, [CASE, 'test/fuzz/b.test.ts', `${GATEWAY} on Linux 6.1`]);
  const record = [
    search,
    { ...older, inputs: 'another tree' },
    { ...failed, passed: false },
    ...passes(root),
  ];
  const list = testedList(root, candidate, demandResults(root, record), record);
  t.match(list, `Arctic 2.1.0, commit ${sh(root, 'git rev-parse HEAD')}\n`);
  t.match(list, '\n  long tier: 8 passed, 8.0 min, 4.0 min of CPU\n');
  t.match(list, '\n  with new seeds: 1 passed on this code\n');
  const [gate, soak] = list
    .split('\nRelease gate\n')[1]
    .split('\nSoak\n')
    .map((part) => part.trimEnd().split('\n'));
  t.strictSame(
    gate,
    gateSuite(root).map((name) => `${name}\t60.0 s\ta host`),
  );
  t.strictSame(soak, [
    `${SEARCH} with new seeds\tpassed on this code\t2030-01-02`,
    'test/fuzz/b.test.ts\tpassed on other code\t2030-01-02',
    `${GATEWAY} on Linux 5.10\tnever ran`,
    `${GATEWAY} on Linux 6.1\tfailed\t2030-01-02`,
    `${GATEWAY} on Linux 6.12\tnever ran`,
    `${GATEWAY} with sanitizers\tnever ran`,
  ]);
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
  for (const narrowed of [{ SEEDS: '1' }, { TAP_GREP: '/one/' }, { ARCTIC_WRITE_SCREENS: '1' }])
    refuses(passes(root, undefined, { ...RUNNER_SETTINGS, ...narrowed }), everything);
  appendFileSync(join(root, 'src/main.ts'), ' ');
  refuses(all, everything);
});

t.test('TESTED.txt lists a stored case, which outdates no other test', async (t) => {
  const root = repository(t);
  const before = passes(root);
  for (const failure of ['seed 5001:\nlost', 'again']) storeCase(root, CASE, failure);
  t.equal(readFileSync(join(root, 'ops/test/cases.txt'), 'utf8'), `# None.\n\n# seed 5001: lost\n${CASE}\n`);
  const checks = passes(
    root,
    gateSuite(root).filter((name) => !name.startsWith('test/')),
  );
  const record = [...before, ...checks, { ...passes(root, [CASE])[0], passed: false }];
  const list = testedList(root, { version: '2.1.0', commit: '' }, demandResults(root, record), record);
  t.match(list, `\nSoak\n${CASE}\tfailed\t2030-01-02\n`);
});

t.test('an edit of a test outdates no other test', async (t) => {
  const root = repository(t);
  const outdatedBy = (file) => {
    const before = passes(root);
    appendFileSync(join(root, file), ' ');
    return passes(root).flatMap(({ name, inputs }, at) =>
      inputs !== before[at].inputs && name.startsWith('test/') ? name : [],
    );
  };
  t.same(outdatedBy('test/unit/a.test.ts'), ['test/unit/a.test.ts']);
  t.same(outdatedBy(GATEWAY), [GATEWAY]);
  t.same(outdatedBy('CHANGELOG.md'), []);
});

t.test('every file of the gate and of the kernel suites exists', async (t) => {
  const files = gateSuite(ROOT).flatMap((name) => (name.startsWith('test/') ? parseName(name).file : []));
  t.same(
    [...files, ...KERNEL_SUITES].filter((file) => !existsSync(join(ROOT, file))),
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

t.test('the build takes the results, runs no test, and signs only with the given key', async (t) => {
  const directory = temporaryDirectory(t);
  const gpg = 'gpg --batch --quiet --homedir keys';
  const key = sh(
    directory,
    `mkdir -m 700 keys; ${gpg} --passphrase= --quick-generate-key test ed25519 sign never
    ${gpg} --armor --export-secret-keys; gpgconf --homedir keys --kill all`,
  );
  put(join(directory, 'results'), '\na\nb');
  const signs = 'gpg --batch -u "$SIGNING_KEY" -a -o - -b /dev/null; env';
  const build = (SIGNING_SECRET_KEY) =>
    runScript(directory, ['build.sh', 'v2.1.0', 'results'], ['npm', signs], {
      SIGNING_SECRET_KEY,
      ARCTIC_CACHE: join(directory, 'cache'),
    });
  t.match(build(''), { status: 1, stderr: /SIGNING_SECRET_KEY is not set/, calls: /^$/ });
  const { status, calls } = build(key);
  t.equal(status, 0);
  t.match(calls, /^run --silent release -- --no-tests --tag=v2\.1\.0\n-+BEGIN PGP SIGNATURE/);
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
