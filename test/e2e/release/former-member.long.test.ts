/** A full member is removed beside 1.8.0, which does not know the event that pins its history. */
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually, type Member } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';

t.setTimeout(900_000);

t.test('1.8.0: a third full member is removed', { timeout: 900_000 }, async (t) => {
  const release = await releaseCommand('1.8.0');
  const cluster = await createCluster({
    agents: ['entry', 'exit', 'paris'],
    env: { HEARTBEAT_SECONDS: '1' },
    programOf: async ({ name }) => (name === 'exit' ? release : arcticCommand()),
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [current, released, former] = [member(0), member(1), member(2)];
  const run = operator(cluster, 0);
  const get = async (by: Member, path: string) => JSON.parse(await callerOf(by)('GET', path));
  const agree = (...members: Member[]) =>
    eventually(
      'the agents have the same digest',
      async () => {
        const all = await Promise.all(members.map((one) => get(one, '/v1/cluster/status')));
        return new Set(all.map(({ projection_digest }) => projection_digest)).size === 1;
      },
      60_000,
    );
  const notes = async () => {
    const { code, stdout } = await run('doctor', '--json');
    t.equal(code, 0, 'doctor exits with 0', { stdout });
    return JSON.parse(stdout).findings.filter(({ code }: { code: string }) => code.startsWith('removal-'));
  };

  await agree(current, released, former);
  const ends = { source_peer_id: current.identity.peer_id, target_peer_id: released.identity.peer_id };
  await callerOf(former)('POST', '/v1/services', { name: 'web', ...ends });
  await agree(current, released, former);
  t.same(await notes(), []);

  t.match(await run('peers', 'delete', 'paris', '--yes', '--reason', 'office closed'), { code: 0 });
  await agree(current, released);
  t.match((await get(current, '/v1/events?type=peer.history_pinned')).events, [
    { entity: former.identity.peer_id },
  ]);
  await callerOf(released)('POST', '/v1/services', { name: 'mail', ...ends });
  await agree(current, released);
  for (const one of [current, released])
    t.same((await get(one, '/v1/services')).services.map(({ name }: { name: string }) => name).sort(), [
      'mail',
      'web',
    ]);
  const found = await notes();
  t.equal(found.length, 1);
  t.match(found, [{ code: 'removal-not-final', severity: 'info', text: / on exit / }]);

  const [all, report] = [join(lab.directory, 'all.jsonl'), join(lab.directory, 'report.csv')];
  t.match(await run('audit', 'export', '--annotate', '--file', report), { code: 0 });
  t.match(await run('audit', 'export', '--file', all), { code: 0 });
  for (const [version, program] of Object.entries({ '1.8.0': release, current: arcticCommand() }))
    for (const files of [[all], [report, '--against', all]]) {
      const argv = [...program, 'audit', 'verify', ...files, '--json'];
      const { code, stdout } = await lab.exec('entry', argv, { check: false });
      t.same([code, JSON.parse(stdout).faults], [0, []], `${version} verifies ${files[0]}`);
    }
});
