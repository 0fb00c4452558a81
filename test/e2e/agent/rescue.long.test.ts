/** A host's disk fills up; the operator takes a backup and restores it on another machine. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { createLab } from '../../../ops/lab/lab.ts';
import { bootstrap, callerOf, createIssuer, eventually } from '../scenes/cluster.ts';

t.test('a full disk, a backup, and a restore on a new machine', { timeout: 600_000 }, async (t) => {
  const lab = await createLab({ agents: ['entry', 'exit', 'spare'] });
  t.teardown(() => lab.destroy());
  const directoriesOf = (host: string) => ({
    DATA_DIR: join(lab.host(host).directory, 'data'),
    CONFIG_DIR: join(lab.host(host).directory, 'config'),
  });
  const issuer = createIssuer(join(lab.directory, 'issuer'));
  for (const host of ['entry', 'exit']) issuer.trustOn(directoriesOf(host).CONFIG_DIR);
  const { DATA_DIR, CONFIG_DIR } = directoriesOf('exit');
  // The small disk exists only in the mount namespace of this process.
  const mount =
    'mkdir "$0" && mount -t tmpfs -o size=8m,mode=700 none "$0" && echo $$ && exec sleep infinity';
  const disk = lab.spawn('exit', ['unshare', '-m', 'sh', '-c', mount, DATA_DIR]);
  const pid = await eventually('the disk is mounted', async () => /^\d+$/m.exec(disk.output())?.[0]);
  const onDisk = ['nsenter', '-m', '-t', pid];
  const env = { HEARTBEAT_SECONDS: '1' };
  const program = [...onDisk, ...arcticCommand()];
  const entry = await bootstrap(await lab.startAgent('entry', { env }), issuer.issue(), 'entry');
  const exit = await bootstrap(await lab.startAgent('exit', { env, program }), issuer.issue(), 'exit');
  await callerOf(entry)('POST', '/v1/peers', { address: exit.agent.address });
  writeFileSync(join(CONFIG_DIR, 'arctic.env'), `ADVERTISE_ADDRESS=${exit.agent.address}\n`);
  const arctic = (host: string, ...words: string[]) =>
    lab.exec(host, [...(host === 'exit' ? program : arcticCommand()), ...words], {
      env: { ...operatorEnvironment(lab.host(host)), ...directoriesOf(host), ARCTIC_TOKEN: exit.token },
      check: false,
    });
  const fill = () =>
    lab.exec('exit', [...onDisk, 'sh', '-c', 'cat /dev/zero >>"$0/filler"', DATA_DIR], { check: false });

  await fill();
  await eventually(
    'the entry reports the exit',
    async () => {
      await callerOf(entry)('POST', '/v1/credentials', { scopes: ['peers.read'] });
      return /peer exit cannot write its event log/.test(await callerOf(entry)('GET', '/v1/cluster/status'));
    },
    60_000,
  );
  const headers = { 'x-arctic-recovery': readFileSync(join(CONFIG_DIR, 'recovery.token'), 'utf8').trim() };
  await eventually('a recovery request finds no room for its event', async () => {
    t.equal((await exit.agent.request('GET', '/v1/peers', { headers })).status, 200);
    return exit.agent.process.output().includes('was not recorded as an event');
  });
  const file = join(lab.directory, 'backup.tar.gz');
  t.match(await arctic('exit', 'backup', file), { code: 0 }, 'a backup while the agent runs');
  await exit.agent.stop();
  await lab.exec('exit', [...onDisk, 'rm', '-f', join(DATA_DIR, 'arctic.db-shm')]);
  await fill();
  t.match(await arctic('exit', 'backup', file, '--yes'), { code: 0 }, 'and after it has stopped');

  await entry.agent.stop();
  t.match(await arctic('spare', 'restore', file, '--yes'), {
    code: 0,
    stderr: /address 10\.91\.21\.1:8080 is not an address of this host.*correct\sADVERTISE_ADDRESS/s,
  });
  const spare = await lab.startAgent('spare', { env });
  const change = () =>
    callerOf({ ...exit, agent: spare })('POST', '/v1/credentials', { scopes: ['peers.read'] });
  await eventually(
    'it gives up on the entry',
    async () => spare.process.output().includes('peer is unreachable'),
    60_000,
  );
  await t.rejects(change(), /503 .*restored from a backup/);
  t.match(await arctic('spare', 'cluster', 'resume', '--yes'), { code: 0, stdout: /accepts changes again/ });
  await t.resolves(change());
});
