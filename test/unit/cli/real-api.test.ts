/** The command line against the real HTTP API over a real log: what it sends is taken, what it gets is shown. */
import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { createHarness } from '../api/harness.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(180_000);

t.test('an operator takes a bare agent through its life', async (t) => {
  const agent = createHarness(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const { port } = await agent.api.start();
  const url = `http://127.0.0.1:${port}`;
  const run = (...args: string[]) => home.run(args);
  const good = async (...args: string[]) => {
    const result = await run(...args);
    t.equal(result.code, 0, `arctic ${args.join(' ')}\n${result.stderr}`);
    return result.stdout;
  };

  const bare = await run('peers', 'list', '--url', url);
  t.equal(bare.code, 3, 'not bootstrapped');

  const file = join(home.directory, 'license.json');
  writeFileSync(file, JSON.stringify(agent.license()));
  t.match(
    await good('bootstrap', '--url', url, '--license-file', file, '--name', 'london'),
    /^Peer ID: +peer_/,
  );
  const again = await run('bootstrap', '--url', url, '--license-file', file);
  t.equal(again.code, 1);
  t.match(again.stderr, /^Error: this agent belongs to cluster clu_/);

  t.match(
    await good('license', 'status'),
    /License ID: +lic_[\s\S]*State: +valid[\s\S]*Max Nodes: +5 \(1 in use\)/,
  );
  t.match(await good('peers', 'add', 'paris.example:8080', '--name', 'paris'), /Name: +paris\n/);
  t.match(await good('peers', 'list', '--remote'), /paris +paris\.example:8080 +active/);
  t.match(await good('peers', 'update', 'paris', '--api-access', 'internal'), /API Access: +internal/);

  t.match(
    await good('services', 'create', '--target-peer', 'paris', '--name', 'web', '--bandwidth-limit', '50'),
    /Bandwidth: +50 Mbit\/s[\s\S]*iptun: pending \(waiting for a handshake\)/,
  );
  const twice = await run('services', 'create', '--target-peer', 'paris', '--name', 'web');
  t.match(
    twice.stderr,
    /^Error: the name "web" is already used by service svc_\w+\. Choose another name\.\n$/,
    'one line, said once',
  );
  t.match(await good('services', 'update', 'web', '--bandwidth-limit', '0'), /Bandwidth: +unlimited/);
  for (const [refused, words] of [
    [
      ['services', 'update', 'web', '--bandwidth-limit', '99999999'],
      '--bandwidth-limit must be at most 1000000.',
    ],
    [['services', 'update', 'web', '--name', ''], '--name must not be empty.'],
    [
      ['routes', 'add', '--service', 'web', '--priority', '70000', '--dest-cidr', '192.168.7.0/24'],
      '--priority must be at most 65535.',
    ],
  ] as const)
    t.equal((await run(...refused)).stderr, `Error: ${words}\n`, 'as it was typed');
  t.match(
    await good('routes', 'add', '--service', 'web', '--priority', '100', '--dest-cidr', '192.168.7.0/24'),
    /^Route 1 added/,
  );
  const hostBits = await run(
    'routes',
    'add',
    '--service',
    'web',
    '--priority',
    '1',
    '--dest-cidr',
    '192.168.7.1/24',
  );
  t.equal(hostBits.code, 2);
  t.match(hostBits.stderr, '192.168.7.0/24', 'with the corrected CIDR');
  t.match(
    await good('routes', 'update', '1', '--service', 'web', '--priority', '200'),
    /200 +- +192\.168\.7\.0\/24/,
  );
  t.match(JSON.parse(await good('routes', 'list', '--service', 'web', '--json')), [{ id: 1, priority: 200 }]);
  t.match(JSON.parse(await good('services', 'list', '--json')), [{ name: 'web', route_count: 1 }]);

  const made = JSON.parse(await good('credentials', 'create', '--scopes', 'peers.read', '--json')) as {
    client_id: string;
    scopes: string[];
  };
  t.same(made.scopes, ['peers.read']);
  t.match(await good('credentials', 'list'), made.client_id);
  await good('credentials', 'revoke', made.client_id, '--yes');
  const rotated = await good('credentials', 'rotate', '--update-config');
  t.notMatch(rotated, /sec_/);
  const recovery = ['--recovery-token-file', agent.recoveryFile];
  const own = /client_id: (cli_\w+)/.exec(await good('config', 'view'))?.[1] ?? '';
  await good('credentials', 'revoke', own, '--yes', ...recovery);
  t.match(await run('peers', 'list'), {
    code: 5,
    stderr: /was revoked.* 'arctic credentials create --update-config --recovery-token-file/,
  });
  t.notMatch(await good('credentials', 'create', '--update-config', ...recovery), /sec_/);
  t.match(await good('peers', 'list'), 'paris', 'and the next command has them');
  t.match(await good('cluster', 'status'), /PEER +STATE +LAST SEEN +LAG +LOG HEAD +DIGEST\n/);
  t.match(await good('cluster', 'sync'), 'Sync triggered');
  t.match(await good('cluster', 'lock'), 'not locked');
  t.match(await good('cluster', 'identity', '--json'), agent.identity.peerId);

  t.match(await good('events', 'list', '--type', 'route.added'), /london\/london-admin {2}/);
  const [newest] = JSON.parse(`[${(await good('events', 'tail', '-n', '1', '--json')).trim()}]`) as {
    id: string;
  }[];
  t.match(await good('events', 'get', newest?.id ?? ''), /Hash: +[0-9a-f]{64}/);
  t.match(await good('events', 'get', '3'), /^Position: +3$/m, 'by what a list shows');
  t.match(await run('events', 'get', '99999'), { code: 1, stderr: /there is no event at position 99999/ });
  let update: Promise<unknown> | undefined;
  const followed = await home.spawn(['events', 'tail', '-f', '-n', '1'], {
    onOutput: () => {
      update = good('services', 'update', 'web', '--bandwidth-limit', '7');
    },
    until: /service web updated: bandwidth_limit_mbps=7\n/,
  });
  await update;
  t.equal(followed.stdout.split('bandwidth_limit_mbps=7\n').length, 2, `streamed once\n${followed.stderr}`);
  t.match(await good('replay', '--projection', 'services'), /name: web/);
  t.match(await good('replay', '--projection', 'services', '--diff-with', '1'), /^ {2}\+ service /m);
  t.equal((await run('drift')).code, 7);

  t.match(await good('health', '--url', url), /: ok\n$/);
  t.equal((await run('health', '--readyz')).code, 0);
  agent.failing.set('firewall', 'the table is owned by another program');
  const unready = await run('health', '--readyz');
  t.equal(unready.code, 1);
  t.match(unready.stdout, /reconciler firewall: +failed \(the firewall reconciler fails: the table is owned/);

  t.match(
    await good('routes', 'delete', '1', '--service', 'web', '--yes'),
    /^Route 1 of service \S+ deleted\.$/m,
  );
  t.match(await good('events', 'list', '--type', 'route.deleted'), / {2}route 1 of web deleted\n/);
  const past = (await good('events', 'tail', '--after', '3')).trimEnd().split('\n');
  t.match(past[0], /^ +4 {2}/, 'a tail goes on after the position it is given');
  t.match(past.at(-1), /route 1 of web deleted$/);
  t.match(await good('services', 'delete', 'web', '--yes'), /^Service web \(svc_.*\) deleted/);
  t.match(await good('peers', 'delete', 'paris', '--yes'), /^Peer paris \(peer_.*\) removed/);
  const self = await run('peers', 'delete', 'london', '--yes');
  t.match(self.stderr, 'arctic peers remove-self');
  t.equal(statSync(home.configPath).mode & 0o777, 0o600);
});

t.test('a license that would stop members asks first, and names them', async (t) => {
  const agent = createHarness(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const { port } = await agent.api.start();
  const file = join(home.directory, 'license.json');
  const write = (nodes: number): void => writeFileSync(file, JSON.stringify(agent.license({ nodes })));
  write(5);
  const url = `http://127.0.0.1:${port}`;
  t.equal((await home.run(['bootstrap', '--url', url, '--license-file', file])).code, 0);
  agent.admit('paris');
  agent.clock.advance(1_000);
  write(1);
  const asked = await home.run(['license', 'install', file]);
  t.equal(asked.code, 2);
  t.match(asked.stderr, /services of paris would stop at once.*--yes/);
  const meant = await home.run(['license', 'install', file, '--yes']);
  t.match(meant, { code: 0, stdout: /Max Nodes: +1 allowed, 2 members: the last is over the limit/ });
  agent.clock.advance(1_000);
  writeFileSync(file, JSON.stringify(agent.license({ days: 7 })));
  const shorter = await home.run(['license', 'install', file]);
  t.match(shorter, {
    code: 2,
    stderr: /expires on .* earlier than the current license .*cannot switch back/,
  });
});
