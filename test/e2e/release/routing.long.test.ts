/** Local networks, fallback exits and the tunnel's probes beside the release. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { serve } from '../scenes/watched-line.ts';

t.test('the exit runs the release', { timeout: 900_000 }, async (t) => {
  const [released, current] = [await releaseCommand('1.4.0'), arcticCommand()];
  const { lab, member, members } = await createCluster({
    agents: ['entry', 'exit', 'spare'],
    programOf: async ({ name }) => (name === 'exit' ? released : current),
  });
  t.teardown(() => lab.destroy());
  const call = callerOf(member(0));
  const env = { ...operatorEnvironment(lab.host('entry')), ARCTIC_TOKEN: member(0).token };
  const run = (program: readonly string[], line: string) =>
    lab.exec('entry', [...program, ...line.split(' ')], { env, check: false, timeout: 120_000 });
  const agree = () =>
    eventually(
      'all have one digest',
      async () => {
        const answers = await Promise.all(members.map((one) => callerOf(one)('GET', '/v1/cluster/status')));
        return new Set(answers.map((text) => JSON.parse(text).projection_digest)).size === 1;
      },
      60_000,
    );
  await agree();

  for (const peers of [
    '--source-peer exit --target-peer entry --fallback-peers spare',
    '--target-peer spare --fallback-peers exit',
  ])
    t.match(
      (await run(current, `services create ${peers}`)).stderr,
      /cannot use fallback exits: peer exit runs/,
    );
  await run(current, 'services create --name web --target-peer exit --fallback-peers spare');
  await run(current, 'routes add --service web --priority 1 --dest-cidr 10.0.0.0/8');
  await run(current, 'services create --name back --source-peer exit --target-peer entry');
  t.match(await run(current, 'routes add --service back --priority 1 --dest-cidr 172.16.0.0/12'), {
    code: 0,
    stderr: /exit runs v1.4/,
  });
  t.match((await run(current, 'routes update 1 --service back --no-include-local')).stderr, /peer exit runs/);
  t.strictSame((await call('GET', '/v1/services')).match(/(?<="include_local":)\w+/g), ['false', 'null']);
  t.ok(await agree(), 'the release computes the same digest');

  const file = join(lab.directory, 'cluster.yaml');
  for (const [n, program] of [released, current].entries()) {
    const { stdout } = await run(program, 'compose export');
    writeFileSync(file, stdout.replaceAll(`priority: ${n + 1}`, `priority: ${n + 2}`));
    const applied = await run(program, `compose apply ${file} --yes`);
    t.match(
      applied,
      { code: 0, stdout: /2 changed/ },
      'compose apply of either version sees all peers agree',
      { stderr: applied.stderr },
    );
  }
  await run(current, 'routes delete 1 --service back --yes');
  await run(current, 'compose rollback --yes');
  t.strictSame(
    (await call('GET', '/v1/services')).match(/(?<="include_local":)\w+/g),
    ['false', 'null'],
    'routes keep their meaning',
  );

  const { gives } = await serve(lab);
  await gives('10.91.3.1', 'udp');
  await sleep(12_000);
  t.notMatch(
    await call('GET', '/v1/events?type=service.exit_changed'),
    'tunnel',
    'unanswered probes are no outage',
  );
  await member(1).agent.stop();
  for (const protocol of ['tcp', 'udp'] as const)
    t.ok(await gives('10.91.22.1', protocol), `${protocol} takes the fallback`);
});
