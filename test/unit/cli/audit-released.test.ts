/** The files that the releases wrote (fixtures/audit) still verify. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { releasedFiles } from '../../../fixtures/audit/make.ts';
import { SIGNERS } from '../../../fixtures/histories/make.ts';
import { RELEASES } from '../../../ops/lab/release.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(120_000);

t.test('an edited remark in a sealed report of 1.11', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const { 'annotated-all.report': text, 'annotated-all.jsonl': events } = releasedFiles('1.11.0');
  const [file, full] = ['report.csv', 'all.jsonl'].map((name) => join(home.directory, name));
  writeFileSync(full, events);
  const faultsOf = async (report: string) => {
    writeFileSync(file, report);
    return JSON.parse((await home.run(['audit', 'verify', '--json', file, '--against', full])).stdout).faults;
  };
  t.same(await faultsOf(text), []);
  t.notSame(await faultsOf(text.replace(' -- ', ' -- not ')), []);
});

for (const release of RELEASES)
  t.test(release, async (t) => {
    const home = createHome();
    t.teardown(() => home.remove());
    const files = releasedFiles(release);
    for (const [name, text] of Object.entries(files)) writeFileSync(join(home.directory, name), text);
    const verify = async (...words: string[]) => {
      const line = words.map((word) => (word.startsWith('--') ? word : join(home.directory, word)));
      return JSON.parse((await home.run(['audit', 'verify', '--json', ...line])).stdout);
    };
    for (const name of Object.keys(files)) {
      const full = name.replace(/-.*/, '-all.jsonl');
      const verdict = await verify(name, ...(name.endsWith('.report') ? ['--against', full] : []));
      t.same([verdict.faults, verdict.sealed], [[], true], name);
      if (name === full) t.ok(verdict.changes_recomputed, `${name}: before and after are still recomputed`);
    }
    t.same((await verify('calm-second.jsonl', 'calm-first.jsonl')).series_faults, [], 'they form a series');
    t.match((await verify('calm-second.jsonl', 'calm-all.csv')).series_faults, [/^overlap/]);
    if (release === '1.4.0') return;
    for (const log of ['calm', 'forked'])
      t.same(
        (await verify(`${log}-all.report`, '--against', `${log}-safe.jsonl`)).faults,
        [],
        `${log}, without the license`,
      );
    if (RELEASES.indexOf(release) < RELEASES.indexOf('1.8.0')) return;
    const keys = Object.values(SIGNERS).map(({ publicKey }) => Buffer.from(publicKey).toString('base64'));
    const demand = [`--root-key=${keys.join()}`, '--witnesses=1', '--until=2025-01-01T00:00:40Z'];
    t.same(
      (await verify('calm-witnessed.jsonl', ...demand)).faults,
      [],
      'the signature of its witness counts',
    );
  });
