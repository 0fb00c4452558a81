/** A new secret is saved or printed, whatever happens to the configuration. */
import { mkdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { createHarness } from '../api/harness.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(120_000);

async function bare(t: Parameters<typeof createHarness>[0]) {
  const agent = createHarness(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const { port } = await agent.listening();
  const license = join(home.directory, 'license.json');
  const file = join(home.directory, 'cluster.yaml');
  writeFileSync(license, JSON.stringify(agent.license()));
  writeFileSync(file, `version: v1\npeers:\n  - name: a\n    address: 127.0.0.1:${port}\n`);
  const commands = {
    bootstrap: ['bootstrap', '--url', `http://127.0.0.1:${port}`, '--license-file', license],
    apply: ['compose', 'apply', file, '--license-file', license, '--yes'],
    create: ['credentials', 'create', '--update-config'],
    rotate: ['credentials', 'rotate', '--update-config', '--yes'],
  };
  return { agent, home, commands };
}

for (const verb of ['bootstrap', 'apply', 'create', 'rotate'] as const)
  t.test(verb, async (t) => {
    const { agent, home, commands } = await bare(t);
    if (verb === 'create' || verb === 'rotate') await home.run(commands.bootstrap);
    // A directory in a file's place stops root, too.
    const obstacle = `${home.configPath}.probe`;
    mkdirSync(obstacle, { recursive: true });
    const { head } = agent.log;
    t.match(await home.run(commands[verb]), { code: 3, stderr: /cannot write .* Nothing was changed/ });
    t.equal(agent.log.head, head);
    rmSync(obstacle, { recursive: true });

    agent.log.subscribe(() => {
      rmSync(home.configPath, { force: true, recursive: true });
      mkdirSync(home.configPath);
    });
    const late = await home.run([...commands[verb], '--json']);
    t.match(late, { code: 3, stderr: /could not be saved/ });
    const { client_id, client_secret } = JSON.parse(late.stdout);
    t.ok(await agent.token(client_id, client_secret), 'the printed secret works');
  });

t.test('of two rotations at once, one secret is saved and the other printed', async (t) => {
  const { home, commands } = await bare(t);
  await home.run(commands.bootstrap);
  const both = await Promise.all([home.run(commands.rotate), home.run(commands.rotate)]);
  t.same(both.map(({ code, stdout }) => [code, /sec_/.test(stdout)]).sort(), [
    [0, false],
    [3, true],
  ]);
});

t.test('commands at once keep every change, also beside the lock of a killed one', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const names = ['a', 'b', 'c', 'd'];
  const entries = names.map(
    (name) => `  ${name}: { name: ${name}, client_id: i, client_secret: s, peers: [] }\n`,
  );
  mkdirSync(dirname(home.configPath));
  writeFileSync(home.configPath, `clusters:\n${entries.join('')}`, { mode: 0o600 });
  const stale = join(dirname(home.configPath), '.config.yaml.lock-killed');
  writeFileSync(stale, '');
  utimesSync(stale, 1, 1);
  await Promise.all(names.map((name) => home.spawn(['config', 'rename', name, `new-${name}`])));
  t.equal(readFileSync(home.configPath, 'utf8').match(/new-/g)?.length, names.length);
});
