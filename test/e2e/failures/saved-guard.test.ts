/** The guard without its agent: at boot, after a restore, and lifted. Its leaks are sought in leaks/. */

import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { operatorEnvironment } from '../../../ops/lab/agent.ts';
import { raised } from '../scenes/answers.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { serve } from '../scenes/watched-line.ts';

t.test('the saved guard', { timeout: 200_000 }, async (t) => {
  const cluster = await createCluster();
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const call = callerOf(member(0));
  let { agent } = member(0);
  const env = { ...operatorEnvironment(agent.host), DATA_DIR: agent.dataDir, CONFIG_DIR: agent.configDir };
  const arctic = (...argv: string[]) => lab.cli('entry', argv, { env, check: false });
  const run = operator(cluster, 0);
  const file = join(agent.configDir, 'guard.json');
  const backup = join(lab.directory, 'backup.tgz');
  const isGuarded = async () =>
    (await lab.exec('entry', ['nft', 'list tables'])).stdout.includes('arctic_guard');
  await arctic('backup', backup);
  t.match(await arctic('agent', '--load-guard'), { code: 0 });
  t.notOk(await isGuarded(), 'no guard is saved yet');

  mkdirSync(`${file}.new`);
  for (const [on_failure, dest_cidr] of [
    ['direct', '10.91.3.9/32'],
    ['reject', '0.0.0.0/0'],
  ]) {
    const service = { target_peer_id: member(1).identity.peer_id, on_failure };
    const { id } = JSON.parse(await call('POST', '/v1/services', service));
    await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 1, dest_cidr }] });
  }
  await lab.exec('server', ['ip', 'address', 'add', '10.91.3.9/24', 'dev', 'eth0']);
  const { ask, gives } = await serve(lab);
  for (const host of ['entry', 'client']) await serve(lab, host);
  await gives('10.91.3.1', 'tcp');
  await raised(member(0), 'guard-unsaved', 'guard.json');
  rmdirSync(`${file}.new`);
  t.match(await arctic('agent', '--lift-guard'), { code: 3 });

  await agent.stop();
  await lab.exec('entry', ['nft', 'flush ruleset']);
  const whole = readFileSync(file, 'utf8');
  writeFileSync(file, whole.slice(0, 100));
  const damaged = await arctic('agent', '--load-guard');
  t.not(damaged.code, 0);
  t.match(damaged.stderr, file);
  writeFileSync(file, whole);
  t.match(await arctic('agent', '--load-guard'), { code: 0 });
  t.equal(await ask('tcp'), 'ECONNREFUSED');
  t.equal(await ask('udp', undefined, 'entry'), 'EPERM');
  await t.resolves(gives('10.91.1.2', 'tcp', '10.91.3.9'), 'a narrower route with direct passes');
  await t.resolves(gives('10.91.1.1', 'udp', '10.91.1.2', 'entry'), 'so does a local network');
  for (const protocol of ['tcp', 'udp'] as const)
    for (const address of ['10.91.2.1', '10.91.1.2'])
      await t.resolves(
        gives('10.91.3.2', protocol, address, 'server'),
        `${address} answers direct ${protocol}`,
      );
  const untracked = ['prerouting', 'output'].map(
    (hook) => `chain c_${hook} { type filter hook ${hook} priority raw; notrack; };`,
  );
  await lab.exec('entry', ['nft', `table inet host { ${untracked.join(' ')} }`]);
  await t.resolves(gives('10.91.3.2', 'tcp', '10.91.2.1', 'server'), 'also without conntrack');
  await lab.exec('entry', ['nft', 'delete table inet host']);

  t.match(await arctic('agent', '--lift-guard'), { code: 0, stderr: /\S/ }, 'with a warning');
  t.notOk(existsSync(file));
  await t.resolves(gives('10.91.1.2', 'tcp'), 'lifted');
  agent = await lab.startAgent('entry');
  await gives('10.91.3.1', 'tcp');

  await Promise.all([agent.stop(), member(1).agent.stop()]);
  await arctic('restore', backup, '--yes');
  await lab.startAgent('entry');
  await raised(member(0), 'guard-kept');
  t.equal(await ask('tcp'), 'ECONNREFUSED', 'the restored log has no service, and the guard stays');
  await eventually('resumed', async () => (await run('cluster', 'resume', '--yes')).code === 0);
  await t.resolves(gives('10.91.1.2', 'tcp'), 'until an operator gives the lost events up');
  await eventually('the file is gone', async () => !existsSync(file));
});
