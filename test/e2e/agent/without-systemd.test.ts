/** An agent that is started by hand has the settings that setup or a restore has saved. */
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { bootMachines } from '../manual/machines.ts';
import { eventually } from '../scenes/cluster.ts';

t.test('a host without systemd', { timeout: 400_000 }, async (t) => {
  const lab = await createLab();
  t.teardown(() => lab.destroy());
  const { run, start } = await bootMachines(lab, {});
  async function servesHttps(host: string, command: string, port = 8080) {
    const agent = start(host, `exec ${command}`);
    const answers = () => run(host, `curl -skf https://localhost:${port}/livez`);
    await t.resolves(eventually('the agent answers', answers, 60_000), `${host}: ${command}`);
    return agent;
  }
  await run('entry', 'arctic setup --unattended --parent-interface wan0; systemctl stop arctic');
  await (await servesHttps('entry', 'arctic agent')).stop();

  // systemd sets this variable for a unit of the operator's too, which may load no file.
  await (await servesHttps('entry', 'env NOTIFY_SOCKET=/run/nobody arctic agent')).stop();

  await run('entry', 'echo API_PORT=8081 >>/etc/arctic/arctic.env');
  await (await servesHttps('entry', 'env API_PORT=8082 arctic agent', 8082)).stop();

  await run('entry', 'iconv -t UTF-16 /etc/arctic/arctic.env >wide; mv wide /etc/arctic/arctic.env');
  t.match(
    await run('entry', 'timeout 60 arctic agent', { check: false }),
    { code: 3, stderr: /arctic\.env.*UTF-8/s },
    'an unusable file does not mean the defaults',
  );

  const { stdout } = await run(
    'exit',
    'ssh entry cat arctic-root/first-backup.tar.gz >backup; arctic restore backup --yes',
  );
  await servesHttps('exit', /'([^']*arctic agent)'/.exec(stdout)?.[1] ?? 'false');
  await t.resolves(run('exit', 'arctic peers list --recovery-token-file /etc/arctic/recovery.token'));
});
