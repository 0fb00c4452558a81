/** The sample and the test vectors of audit-format.md, by Arctic and by the independent verifier beside that page. */
import { spawnSync } from 'node:child_process';
import { createPublicKey, hash, verify } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import t from 'tap';
import { checkHistory, importHistory, isSound } from '../../../cli/audit/bundle.ts';
import { reportLines } from '../../../cli/audit/report.ts';
import { writeTar } from '../../../cli/files/tar.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { EMPTY_FRONTIER, extend, rootOf } from '../../../events/proof/merkle.ts';
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import { releasedFiles } from '../../../fixtures/audit/make.ts';
import { RELEASES } from '../../../ops/lab/release.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(180_000);
const DOCS = join(import.meta.dirname, '../../../ops/docs');
const SAMPLE = join(DOCS, 'audit-sample/audit.tar.gz');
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
  t.match(await arctic(SAMPLE, COLLECTOR_KEY), { code: 0, stdout: /lacks 1 of 4 members: branch-3/ });
  t.match(independent(SAMPLE, COLLECTOR_KEY), { status: 0, stdout: /hq: \d+ events, 3 witnesses/ });
  t.match(await arctic(SAMPLE, vector('Public key')), { code: 1, stdout: /nothing vouches for the key/ });
  t.match(independent(SAMPLE, vector('Public key')), { status: 1 });
  t.match(await home.run(['history', '10.91.1.10', '--db', SAMPLE]), {
    code: 0,
    stdout: /for 20 s .*NOT encrypted/,
  });
  t.match(await home.run(['replay', '--db', SAMPLE, '--peer', 'paris']), {
    code: 2,
    stderr: /no member named 'paris'/,
  });
});

t.test('the export of every release gets its rows in the merged report', async (t) => {
  for (const release of RELEASES) {
    const history = await checkHistory(
      write(release, releasedFiles(release)['calm-all.jsonl'] ?? ''),
      undefined,
      { rootKeys: [] },
    );
    if (!isSound(history)) throw new Error(`${release}: ${history.faults}`);
    const log = { ...(await importHistory(history)), report: history.report };
    const record = { peer_id: history.report.header.exporter, name: 'old', log, usage: 'too old' };
    const report = (await reportLines([record], { since: null, until: null })).join('');
    t.match(report, /report on 1 of 1 members.*"agent\.started".*"traffic\..*"route\.added"/s, release);
  }
});

type Files = readonly (readonly [name: string, text: string])[];
const tar = gunzipSync(readFileSync(SAMPLE));
const FILES: [string, string][] = [];
for (let at = 0; tar[at] !== 0; ) {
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

const [ONE, TWO] = ['members/branch-1.jsonl', 'members/branch-2.jsonl'];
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
