/** An auditor's monthly files on real agents, across a partition and a crash. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { callerOf, createCluster, eventually, obtainToken } from '../scenes/cluster.ts';
import { heal, split } from '../scenes/split.ts';

t.test('an auditor loses no change of a partition', { timeout: 300_000 }, async (t) => {
  const env = { HEARTBEAT_SECONDS: '1' };
  const { lab, member } = await createCluster({ agents: ['sydney', 'london', 'rome'], env });
  t.teardown(() => lab.destroy());
  const [sydney, london, rome] = [callerOf(member(0)), callerOf(member(1)), callerOf(member(2))];
  const target_peer_id = member(1).identity.peer_id;
  const web = `/v1/services/${JSON.parse(await sydney('POST', '/v1/services', { name: 'web', target_peer_id })).id}`;
  await sydney('POST', `${web}/routes`, { routes: [{ priority: 1, dest_cidr: '10.20.0.0/24' }] });
  const made = JSON.parse(
    await eventually('all versions are known', () =>
      sydney('POST', '/v1/credentials', { name: 'auditor', scopes: ['audit.read'] }),
    ),
  );
  const token = await obtainToken(member(0).agent, made.client_id, made.client_secret);
  await eventually('rome has the route', () => rome('GET', `${web}/routes/1`));
  const at = (name: string): string => join(lab.directory, name);
  const audit = (line: string, host = 'sydney') => {
    const words = line.split(' ').map((word) => (word.startsWith('./') ? at(word) : word));
    return lab.cli(host, ['audit', ...words, '--url', 'http://127.0.0.1:8080', '--token', token], {
      check: false,
    });
  };

  await split(lab, ['sydney', 'london'], ['rome']);
  await rome('PUT', web, { bandwidth_limit_mbps: 10 });
  await rome('DELETE', `${web}/routes/1`);
  await sydney('PUT', web, { bandwidth_limit_mbps: 50 });
  const end = Date.now();
  await eventually('london was heard since', async () => {
    const { last_seen_at } = JSON.parse(await sydney('GET', `/v1/peers/${target_peer_id}`));
    return Date.parse(last_seen_at) > end;
  });
  const first = await audit(`export --until ${new Date(end).toISOString()} --file ./1.jsonl`);
  t.same(first.stderr.match(/\w+ was last heard/g), ['rome was last heard']);
  await heal(lab);
  for (const call of [sydney, london])
    await eventually(
      'the deletion arrives',
      async () => JSON.parse(await call('GET', `${web}/routes`)).routes.length === 0,
      60_000,
    );

  for (const [start, host] of [
    [`--since ${new Date(end + 1).toISOString()}`, 'sydney'],
    ['--after ./1.jsonl', 'london'],
  ]) {
    t.match(await audit(`export ${start} --file ./2.jsonl`, host), {
      code: 0,
      stderr: /of web deleted \(made .* on rome/,
    });
    t.match(
      await audit('verify ./1.jsonl ./2.jsonl'),
      { code: 0, stdout: 'no gap and no overlap' },
      `${start} on ${host}`,
    );
  }

  member(0).agent.kill();
  await member(0).agent.process.ended;
  await lab.startAgent('sydney', { env });
  await member(1).agent.request('DELETE', web, { token });
  await audit('export --format report --file ./report.csv');
  await audit('export --file ./all.jsonl');
  const report = readFileSync(at('report.csv'), 'utf8');
  t.match(report, /service web: unknown, probably NOT encrypted: agent crashed/);
  t.match(report, /bandwidth_limit_mbps=10 -- bandwidth limit lost a conflict to the change of .* on sydney/);
  t.match(await audit('verify ./report.csv --against ./all.jsonl'), {
    code: 0,
    stdout: 'The report includes every event in its time range',
  });
  t.match(
    (await audit('export --format report --peer london')).stdout,
    'DELETE /v1/services/web by auditor refused: FORBIDDEN',
  );
});
