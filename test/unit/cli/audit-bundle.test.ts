/** The sample and the test vectors of audit-format.md, by Arctic and by the independent verifier beside that page. */
import { spawnSync } from 'node:child_process';
import { createPublicKey, hash, randomBytes, verify } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import t from 'tap';
import { openBundle } from '../../../cli/audit/bundle.ts';
import { withFindings } from '../../../cli/audit/findings.ts';
import { checkHistory, isSound } from '../../../cli/audit/history.ts';
import { openRecords } from '../../../cli/audit/records.ts';
import { reportOf } from '../../../cli/audit/report.ts';
import { verdictOn } from '../../../cli/audit/verify-bundle.ts';
import { writeTar } from '../../../cli/files/tar.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { EMPTY_FRONTIER, extend, rootOf } from '../../../events/proof/merkle.ts';
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import { releasedFiles } from '../../../fixtures/audit/make.ts';
import { RELEASES } from '../../../ops/lab/release.ts';
import { reportPage } from '../../../src/audit/report-page.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(180_000);
const DOCS = join(import.meta.dirname, '../../../ops/docs');
const SAMPLE = join(DOCS, 'audit-sample/audit.tar.gz');
const STORED = join(import.meta.dirname, '../../../fixtures/audit');
const page = readFileSync(join(DOCS, 'audit-format.md'), 'utf8');
const vector = (name: string): string =>
  new RegExp(`^\\| ${name}.* \\| \`(\\S+)\` \\|$`, 'm').exec(page)?.[1] ?? '';
const block = (language: string): string =>
  new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'ms').exec(page)?.[1] ?? '';
const COLLECTOR_KEY = vector("Collector's key");

const home = createHome();
t.teardown(() => home.remove());
function write(name: string, content: string | Uint8Array): string {
  writeFileSync(join(home.directory, name), content);
  return join(home.directory, name);
}
const independent = (path: string, key: string) =>
  spawnSync('python3', [join(DOCS, 'audit-sample/verify.py'), path, key], { encoding: 'utf8' });
const arctic = (path: string, key: string, ...more: string[]) =>
  home.run(['audit', 'verify', path, '--root-key', key, ...more]);

t.test('the test vectors are true', async (t) => {
  const key = vector('Public key');
  const { publicKey } = createSigner(new Uint8Array(32).fill(1));
  t.same(
    [Buffer.from(publicKey).toString('base64'), peerIdOf(publicKey)],
    [key, vector('Peer id of that key')],
  );
  const x = Buffer.from(key, 'base64').toString('base64url');
  const object = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } });
  for (const line of [3, 5]) {
    const { signature } = JSON.parse(block('jsonl').split('\n')[line - 1] ?? '');
    t.ok(
      verify(
        null,
        Buffer.from(vector(`Signed message of line ${line}`), 'hex'),
        object,
        Buffer.from(signature, 'base64'),
      ),
    );
  }
  const leaves = [1, 2, 3].map((byte) => Buffer.alloc(32, byte));
  t.equal(Buffer.from(rootOf(extend(EMPTY_FRONTIER, leaves))).toString('base64'), vector('Merkle root'));

  const [lines, report] = [write('all.jsonl', block('jsonl')), write('report.csv', block('csv'))];
  t.match(
    [await arctic(lines, key), await arctic(report, key, '--against', lines)],
    [{ code: 0 }, { code: 0 }],
  );
  t.match([independent(lines, key), independent(report, key)], [{ status: 0 }, { status: 0 }]);
  for (const wrong of [
    block('jsonl').replace('SIGTERM', 'SIGKILL'),
    block('csv').replace('not filtered', 'filtered'),
  ])
    t.match(independent(write('wrong', wrong), key), { status: 1 });
});

t.test('the sample bundle verifies, and answers questions', async (t) => {
  t.match(
    await arctic(SAMPLE, COLLECTOR_KEY),
    { code: 0, stdout: /paris +former member since .*, with a copy by hq[\s\S]*lacks 1 of 3 members: oslo/ },
    'after a change of the report, run test/simulation/cluster/sample-bundle.ts',
  );
  t.match(independent(SAMPLE, COLLECTOR_KEY), {
    status: 0,
    stdout: /hq: \d+ events, \d witnesses\nparis: FORMER MEMBER\nparis: a copy up to /,
  });
  t.match(await arctic(SAMPLE, vector('Public key')), { code: 1, stdout: /nothing vouches for the key/ });
  t.match(independent(SAMPLE, vector('Public key')), { status: 1 });
  t.match(await home.run(['history', '198.51.100.10', '--db', SAMPLE, '--peer', 'paris']), {
    code: 0,
    stdout: /for 1 min 3\d s .*NOT encrypted/,
  });
  t.match(await home.run(['replay', '--db', SAMPLE, '--peer', 'lima']), {
    code: 2,
    stderr: /no member named 'lima'/,
  });
});

t.test('the bundle of every release verifies, also in a later one', async (t) => {
  const levels = {};
  for (const name of readdirSync(STORED).filter((one) => one.startsWith('bundle-'))) {
    const bundle = await openBundle(join(STORED, name), mkdtempSync(join(home.directory, 'open-')), [
      COLLECTOR_KEY,
    ]);
    const { bundle_faults, warnings, report_check } = await verdictOn(bundle, undefined, '99.0.0', () => {});
    t.strictSame([...bundle_faults, ...warnings], [], name);
    levels[name] = report_check;
  }
  t.match(levels, { 'bundle-1.9.0.tar.gz': 'rows', 'bundle-1.10.0.tar.gz': /exact|figures/ });
  t.match(independent(join(STORED, 'bundle-1.9.0.tar.gz'), COLLECTOR_KEY), { status: 0 });
});

t.test('the export of every release gets its rows in the merged report', async (t) => {
  for (const release of RELEASES) {
    const history = await checkHistory(
      write(release, releasedFiles(release)['calm-all.jsonl'] ?? ''),
      undefined,
      { rootKeys: [] },
    );
    if (!isSound(history)) throw new Error(`${release}: ${history.faults}`);
    const records = await openRecords(history, { history() {}, copy() {}, missing: () => 'down' });
    const period = { since: null, until: null };
    const { files } = await withFindings(records, period, (all) => reportOf(all, records, period));
    const report = files.get('report.csv').join('');
    t.match(report, /report on 1 of \d members.*"agent\.started".*"traffic\..*"route\.added"/s, release);
  }
});

type Files = readonly (readonly [name: string, text: string])[];
const tar = gunzipSync(readFileSync(SAMPLE));
const FILES: [string, string][] = [];
for (let at = 0; tar[at] !== 0;) {
  const size = Number.parseInt(tar.toString('latin1', at + 124, at + 135), 8);
  FILES.push([
    tar.toString('utf8', at + 'arctic-audit/'.length, tar.indexOf(0, at)),
    tar.toString('utf8', at + 512, at + 512 + size),
  ]);
  at += 512 * (1 + Math.ceil(size / 512));
}
const textOf = (name: string, files: Files = FILES): string => files.find(([one]) => one === name)?.[1] ?? '';
const edited = (name: string, edit: (text: string) => string, files: Files = FILES): Files =>
  files.map(([one, text]) => [one, one === name ? edit(text) : text]);
const without = (name: string): Files => FILES.filter(([one]) => one !== name);

async function packed(files: Files): Promise<Buffer> {
  const mtime = Math.floor(Date.parse(JSON.parse(textOf('seal.json')).sealed_at) / 1_000);
  const pieces: Uint8Array[] = [];
  for await (const piece of writeTar(
    files.map(([name, text]) => ({
      name: `arctic-audit/${name}`,
      mode: 0o600,
      mtime,
      content: Buffer.from(text),
    })),
  ))
    pieces.push(piece);
  return gzipSync(Buffer.concat(pieces));
}

/** Corrects the sums, and the hash in the seal. Only the signature is out of reach. */
function summed(files: Files): Files {
  const sums = files
    .filter(([name]) => name !== 'SHA256SUMS' && name !== 'seal.json')
    .map(([name, text]) => `${hash('sha256', text)}  ${name}\n`)
    .join('');
  const sealed = (text: string) => text.replace(hash('sha256', textOf('SHA256SUMS')), hash('sha256', sums));
  return edited(
    'seal.json',
    sealed,
    edited('SHA256SUMS', () => sums, files),
  );
}

const [ONE, TWO] = ['members/rome.jsonl', 'members/hq.jsonl'];
const swapped = edited(
  ONE,
  () => textOf(TWO),
  edited(TWO, () => textOf(ONE)),
);
const calledMissing = edited(
  'bundle.json',
  (text) => text.replace(`"${ONE}",\n      "missing": null`, 'null,\n      "missing": "down"'),
  without(ONE),
);

t.test('both verifiers find every altered, dropped, swapped or added part', async (t) => {
  t.match(
    await arctic(write('same', await packed(FILES)), COLLECTOR_KEY),
    { code: 0 },
    'the test packs as Arctic does',
  );
  const sample = readFileSync(SAMPLE);
  const forgeries: readonly (readonly [what: string, archive: Files | Buffer, fault: RegExp | string])[] = [
    ...FILES.flatMap(([name]) => [
      [
        `${name} altered`,
        edited(name, (text) => text.replace(/[0-8](?=[^0-8]*$)/, (digit) => String(Number(digit) + 1))),
        name,
      ] as const,
      [`${name} dropped`, without(name), `${name} is missing`] as const,
    ]),
    ['two histories swapped', swapped, `${ONE} was altered or replaced`],
    ['a file added', [...FILES, ['notes.txt', 'all is well']], 'notes.txt was added'],
    ['a second report', [...FILES, ['report.csv', '']], 'report.csv is in the archive twice'],
    [
      'a report with new sums',
      summed(edited('report.csv', (text) => text.replaceAll('NOT ', ''))),
      /seal\.json is not signed/,
    ],
    ['a member called missing', summed(calledMissing), /seal\.json is not signed/],
    [
      'a second archive appended',
      Buffer.concat([sample, await packed([['report.csv', '']])]),
      /contains extra data/,
    ],
    ['a cut archive', sample.subarray(0, sample.length - 2_000), /the archive is damaged/],
  ];
  for (const [what, archive, fault] of forgeries) {
    const path = write('forged.tar.gz', Buffer.isBuffer(archive) ? archive : await packed(archive));
    t.match(await arctic(path, COLLECTOR_KEY), { code: 1, stdout: fault }, what);
    t.match(independent(path, COLLECTOR_KEY), { status: 1, stderr: 'does not verify' }, what);
  }
  const path = write('forged.tar.gz', await packed(swapped));
  t.match(await home.run(['history', '10.91.1.10', '--db', path]), {
    code: 1,
    stdout: /^$/,
    stderr: /does not verify/,
  });
});

t.test('a bundle past a limit is refused before it is parsed, and so is one with a wrong sum', async (t) => {
  const noise = (bytes: number) => randomBytes(bytes / 2).toString('hex');
  const withHistory = (text: string) => summed(edited(TWO, () => text));
  const many = (count: number, one: (at: number) => unknown) =>
    Array.from({ length: count }, (_, at) => one(at));
  const refusals: readonly (readonly [Files, RegExp])[] = [
    [withHistory('x'.repeat(9_000_000)), /refused: it unpacks to more than \d+ bytes/],
    [withHistory(noise(400_000).repeat(11)), /hq\.jsonl has a line of more than 4 MiB/],
    [withHistory(`{"line":1,"a":${'['.repeat(100)}\n`), /hq\.jsonl has JSON of more than 80 levels/],
    [withHistory('\n'.repeat(2_000)), /hq\.jsonl has more than one line for every 64 bytes/],
    [
      summed(edited('bundle.json', () => JSON.stringify(many(4_001, () => ({ missing: 1 }))))),
      /more than 4000 members/,
    ],
    [
      edited(TWO, () => 'no export\n'),
      /^\S+ members\/hq\.jsonl was altered or replaced\n\S+ does not verify: 1 fault/,
    ],
  ];
  for (const [files, stdout] of refusals)
    t.match(await arctic(write('bad.tar.gz', await packed(files)), COLLECTOR_KEY), { code: 1, stdout });
});

t.test('a bundle that a browser has decompressed verifies', async (t) => {
  const path = join(home.directory, 'plain.tar');
  writeFileSync(path, tar);
  t.match(await arctic(path, COLLECTOR_KEY), { code: 0 });
  writeFileSync(path, Buffer.concat([tar, Buffer.from('more')]));
  t.match(await arctic(path, COLLECTOR_KEY), { code: 1 });
});

t.test('a bundle that tar has packed again is refused as such', async (t) => {
  const directory = mkdtempSync(join(home.directory, 'open-'));
  spawnSync('tar', ['-xzf', SAMPLE], { cwd: directory });
  const files = FILES.map(([name]) => `arctic-audit/${name}`);
  for (const names of [['arctic-audit'], ['--format=pax', './arctic-audit'], files]) {
    t.equal(spawnSync('tar', ['-czf', '../again.tar.gz', ...names], { cwd: directory }).status, 0);
    t.match(await arctic(join(home.directory, 'again.tar.gz'), COLLECTOR_KEY), {
      code: 1,
      stdout: /^\S+ the archive was packed again by another program.*\n\S+ does not verify: 1 fault/,
    });
  }
});

t.test("a member's text stays text in the page, which has no script and loads nothing", async (t) => {
  const hostile = `"'><script src=//a>&\u202e`;
  const isTime = (text: string) => /^\d{4}-\d\d-\d\dT/.test(text);
  const summary = JSON.parse(textOf('report.json'), (key, value) =>
    typeof value === 'string' && !isTime(value) && !(key === 'kind' && value === 'change') ? hostile : value,
  );
  const tagsOf = (text: string) =>
    new Set(text.match(/<[^>]*>/g)?.map((tag) => tag.replace(/ class="[\w ]*"/, '')));
  const html = reportPage(summary);
  t.match(html, '&#34;&#39;&#62;&#60;script src=//a&#62;&#38;\ufffd');
  t.strictSame(
    [...tagsOf(html)].filter((tag) => !tagsOf(textOf('report.html')).has(tag)),
    [],
  );
  t.notMatch(textOf('report.html'), /<script|<link|<img|url\(|href=|src=/);
});
