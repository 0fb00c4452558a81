/** Every command of the table acts on the host that `--peer` or `--url` names, or refuses. */
import { writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { Command } from '../../../cli/command.ts';
import { GROUPS } from '../../../cli/table.ts';
import { startFakeApi } from './fake-api.ts';
import { CLUSTER, LOCAL, OTHER, peers, SERVICE, scene, ULID, writeConfig } from './scene.ts';

t.setTimeout(180_000);

const COMMANDS = GROUPS.flatMap(({ commands }) => commands);
const identity = (peer_id: string) => ({ body: { peer_id, cluster_id: CLUSTER, license_id: 'lic_1' } });

/** This host is london, and its agent runs. paris has an agent of its own. */
async function twoHosts(t: Test) {
  const [home, london] = await scene(t, { 'GET /v1/cluster/identity': identity(LOCAL) });
  const paris = await startFakeApi({ 'GET /v1/cluster/identity': identity(OTHER) });
  t.teardown(() => paris.close());
  writeConfig(home, [london.url], '', [paris.url]);
  const env = {
    DATA_DIR: home.directory,
    CONFIG_DIR: home.directory,
    API_BIND: '127.0.0.1',
    API_PORT: new URL(london.url).port,
  };
  const file = join(home.directory, 'file');
  const values: Record<string, string> = {
    FILE: file,
    PEER: OTHER,
    SERVICE,
    SHELL: 'bash',
    ROUTE: '1',
    RULE: '1',
    EVENT: '1',
    INVITATION: `inv_${ULID}`,
    N: '1',
    ADDRESS: '127.0.0.1',
    'HOST:PORT': new URL(paris.url).host,
    URL: paris.url,
  };
  /** What the commands need beyond their required words, to get as far as a request. */
  const more: Record<string, string[]> = {
    'debug bundle': ['--file', join(home.directory, 'bundle')],
    'peers update': ['--name', 'x'],
    'sites update': ['--name', 'x'],
    'services update': ['--name', 'x'],
    'routes add': ['--dest-cidr', '10.0.0.0/8'],
    'routes update': ['--priority', '1'],
    'compose diff': [file],
    'compose apply': [file],
  };
  const run = ({ name, args = [], flags = [] }: Command, words: readonly string[], extra = {}) => {
    const cluster = `version: v1\npeers:\n  - { name: paris, address: '${new URL(paris.url).host}' }\n`;
    writeFileSync(file, name.startsWith('compose') ? cluster : '{}');
    for (const { asked } of [london, paris]) asked.length = 0;
    const line = [
      ...name.split(' '),
      ...args.filter(({ required }) => required).map((arg) => values[arg.name] ?? 'x'),
      ...flags
        .filter(({ required }) => required)
        .flatMap((one) => [`--${one.name}`, values[one.value ?? ''] ?? 'x']),
    ];
    return home.run([...line, ...(more[name] ?? []), ...words], { env: { ...env, ...extra } });
  };
  return { home, london, paris, env, run };
}

t.test('a command that asks an agent asks the named one', async (t) => {
  const { london, paris, run } = await twoHosts(t);
  for (const command of COMMANDS.filter(({ actsOn }) => actsOn === undefined)) {
    const forwarded = await run(command, ['--peer', 'paris', '--yes']);
    const asked = london.asked.filter(({ path }) => path !== '/v1/oauth/token');
    if (asked.length === 0) t.match(forwarded, { code: 2, stderr: '--peer' }, `${command.name} refuses`);
    // The console's link leads to the asked agent, and the page names the peer.
    else if (command.name !== 'console')
      t.same(new Set(asked.map(({ headers }) => headers['x-arctic-peer'])), new Set([OTHER]), command.name);

    const direct = await run(command, ['--url', paris.url, '--yes']);
    if (paris.asked.length === 0) t.match(direct, { code: 2, stderr: '--url' }, `${command.name} refuses`);
    t.same(london.asked, [], `${command.name} --url`);
  }
});

t.test('a local command runs only if the flags name this host', async (t) => {
  const { london, paris, run } = await twoHosts(t);
  const proxy = await startFakeApi({ 'GET /v1/cluster/identity': identity(LOCAL) });
  t.teardown(() => proxy.close());
  for (const command of COMMANDS.filter(({ actsOn }) => actsOn !== undefined)) {
    // The real commands would change the host that runs this test.
    const restore = t.intercept(command, 'load', {
      value: async () => async (context: { url?: string }) => (context.url === undefined ? 42 : 43),
    });
    for (const words of [
      ['--peer', 'paris'],
      ['--peer', OTHER],
      ['--peer', 'nobody'],
      ['--url', paris.url],
      ['--url', london.url, '--peer', 'paris'],
    ])
      t.match(
        await run(command, words),
        command.actsOn === 'files'
          ? { code: 42, stderr: 'has no effect' }
          : {
              code: 2,
              stderr: `host ${hostname()}, but ${words.slice(-2).join(' ')} names a different host`,
            },
        `${command.name} ${words.join(' ')}`,
      );
    for (const words of [
      [],
      ['--peer', 'london'],
      ['--peer', LOCAL],
      ['--url', london.url.replace('127.0.0.1', 'localhost')],
      ['--url', proxy.url],
    ])
      t.match(await run(command, words, { ARCTIC_URL: paris.url }), { code: 42 }, `${command.name} ${words}`);
    restore.restore();
  }
});

t.test('help offers no flag that a command refuses or ignores', async (t) => {
  const { run } = await twoHosts(t);
  for (const command of COMMANDS) {
    const { stdout } = await run(command, ['--help']);
    for (const flag of ['url', 'peer'])
      t.equal(
        new RegExp(`^  --${flag} `, 'm').test(stdout),
        command.actsOn === undefined && !command.refuses?.includes(flag),
        `${command.name} --${flag}`,
      );
  }
});

t.test('a question before a destructive step names the host', async (t) => {
  const { home, london, env } = await twoHosts(t);
  london.replies['GET /v1/cluster/identity'] = identity(OTHER);
  london.replies[`GET /v1/peers/${OTHER}`] = { body: peers[1] };
  for (const line of ['peers remove-self', 'cluster resume', 'cluster init --force'])
    t.match(
      (await home.run([...line.split(' '), '--peer', 'paris'])).stderr,
      'peer paris (paris.example',
      line,
    );
  t.match((await home.run(['agent', 'uninstall', '--purge'], { env })).stderr, `from host ${hostname()},`);
});
