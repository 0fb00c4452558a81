import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { RELEASES_BEFORE_1_6, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { createMixedCluster } from './mixed-cluster.ts';

t.setTimeout(900_000);

for (const release of releasesToTest(RELEASES_BEFORE_1_6))
  t.test(`${release}: a line test names the release, which later reads a log that has one`, async (t) => {
    const { lab, entry, exit, programs, agree, restart } = await createMixedCluster(t, release, 'entry');
    const call = callerOf(entry);
    const on = (index: number) => operator({ lab, member: (at) => (at === 0 ? entry : exit) }, index);
    const { id } = JSON.parse(
      await call('POST', '/v1/services', { name: 'web', target_peer_id: exit.identity.peer_id }),
    );
    await callerOf(exit)('POST', '/v1/services', { name: 'back', target_peer_id: entry.identity.peer_id });
    await agree();
    const refusal = { code: 2, stderr: new RegExp(`peer entry runs v?${release}, and v1.6.0 or later`) };
    t.match(await on(1)('services', 'test', 'web'), refusal, 'as the entry');
    t.match(await on(1)('services', 'test', 'back'), refusal, 'as the exit');
    t.match(await on(0)('services', 'test', 'back'), refusal, 'as the asked host');

    await restart(entry, 'current');
    const isMeasured = async () =>
      JSON.parse(await call('POST', `/v1/services/${id}/test`, { megabytes: 4 })).verdict !== 'unknown';
    await eventually('the upgraded entry tests its line', isMeasured, 120_000);

    const exported = async (format: string): Promise<string> => {
      const text = (await on(0)('audit', 'export', '--format', format)).stdout;
      t.match(text, 'service.line_tested', format);
      writeFileSync(join(lab.directory, format), text);
      return join(lab.directory, format);
    };
    const verify = async (program: readonly string[], ...words: string[]) =>
      t.match(
        await lab.exec('entry', [...program, 'audit', 'verify', ...words], { check: false }),
        { code: 0 },
        words.join(' '),
      );
    const [report, csv, jsonl] = [await exported('report'), await exported('csv'), await exported('jsonl')];
    for (const file of [jsonl, csv]) await verify(programs.released, file);
    await verify(programs.current, report, '--against', jsonl);
    // v1.4.0 has no reports.
    if (release !== '1.4.0') await verify(programs.released, report, '--against', jsonl);

    await restart(entry, 'released');
    t.ok(await agree());
    t.match(await call('GET', '/v1/events?limit=500'), 'service.line_tested');
  });
