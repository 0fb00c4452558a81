/** Hosts that are rebuilt and join again by the wizard, and the address that an invitation names. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parseJoin } from '../../../cli/parse/invitation.ts';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { bareHosts, type Host, hostOf } from '../scenes/bare-hosts.ts';
import { eventually } from '../scenes/cluster.ts';
import { serve } from '../scenes/watched-line.ts';
import {
  FIRST_QUESTION,
  joinAndRoute,
  ONE_WAY,
  operate,
  placeAndTest,
  SUMMARY,
  setUpFirst,
} from './usual-way.ts';

t.setTimeout(1_200_000);

async function wipe({ directory }: Host): Promise<void> {
  const pid = Number(readFileSync(join(directory, 'data', 'agent.pid'), 'utf8'));
  process.kill(pid, 'SIGKILL');
  await eventually('the agent ends', async () => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, 'utf8') === '';
    } catch {
      return true;
    }
  });
  for (const part of ['data', 'config', 'home/.config']) rmSync(join(directory, part), { recursive: true });
}

t.test(
  'Enter replaces a rebuilt exit and a rebuilt entry, beside a member of v1.11.0',
  { timeout: 900_000 },
  async (t) => {
    const { lab, entry, exit } = await bareHosts(t, undefined, {
      sites: true,
      agents: ['entry', 'exit', 'rome'],
    });
    const hosts = { entry, exit, rome: hostOf(t, lab, 'rome') };
    const released = await releaseCommand('1.11.0');
    const run = async (name: keyof typeof hosts, line: string) =>
      lab.exec(name, [...(name === 'rome' ? released : arcticCommand()), ...line.split(' ')], {
        env: hosts[name].env,
        check: false,
        timeout: 180_000,
      });
    const json = async (name: keyof typeof hosts, line: string) =>
      JSON.parse((await run(name, `${line} --json`)).stdout);
    const members = async (name: keyof typeof hosts): Promise<string> =>
      (await json(name, 'peers list'))
        .flatMap((peer: Record<string, string>) =>
          peer['state'] === 'removed' ? [] : `${peer['name']} ${peer['state']}`,
        )
        .sort()
        .join(', ');
    const { gives } = await serve(lab);
    const isWhole = async () => {
      await gives('10.91.3.1', 'tcp');
      await gives('fd91:3::1', 'udp', 'fd91:3::2');
      for (const name of ['entry', 'exit', 'rome'] as const)
        await eventually(
          name,
          async () => (await members(name)) === 'entry active, exit active, rome active',
          90_000,
        );
    };
    /** Gives the invitation for its return, which begins before any member has missed it. */
    const rebuild = async (name: 'entry' | 'exit', by: keyof typeof hosts): Promise<string> => {
      await wipe(hosts[name]);
      return (await json(by, 'peers invite')).token;
    };

    const first = await joinAndRoute(
      entry,
      (await setUpFirst(exit, 'exit', 'full')).token,
      undefined,
      '--no-wait-for-client',
      '--no-reverse',
    );
    await placeAndTest(first, 'gateway');
    await first.leaves();
    // The rebuilt entry asks rome about the old one, and sends no request without TLS.
    await run(
      'rome',
      `setup --no-unit --yes --tls-self-signed --no-service --name rome --join ${(await json('entry', 'peers invite')).token}`,
    );
    await isWhole();

    const onExit = operate(exit.setup('--name', 'exit', '--join', await rebuild('exit', 'entry')));
    await onExit.accept(SUMMARY, /^Go ahead/);
    await onExit.answer(/used\s+by\s+service\s+entry-exit\.[\s\S]*\? Replace the old exit\? \(Y\/n\)/);
    await onExit.accept(/\? Exit of the service\n/, /^none/);
    t.equal(await onExit.leaves(), 0, onExit.screen());
    t.match(onExit.screen(), /^Ready: exit is one of 3 hosts/m);
    await isWhole();

    const onEntry = operate(
      entry.setup(
        '--name',
        'entry',
        '--no-wait-for-client',
        '--no-reverse',
        '--join',
        await rebuild('entry', 'rome'),
      ),
    );
    await onEntry.accept(SUMMARY, /^Go ahead/);
    await onEntry.answer(/\? Replace the old entry\?/);
    await onEntry.accept(/\? Exit of the service\n/, /^exit$/);
    await onEntry.accept(/\? Network behind exit\n/, /check service entry-exit$/);
    t.match(await placeAndTest(onEntry, 'gateway'), /^Ready: service entry-exit carries/m);
    await isWhole();
    t.equal((await json('rome', 'services list')).length, 1);

    const setup = `setup --no-unit --yes --no-service --name exit --join ${await rebuild('exit', 'entry')}`;
    const script = await run('exit', setup);
    t.match(
      script,
      { code: 6, stdout: /^Failed: .*\n +arctic peers replace peer_\w+$/ms },
      'a script is not asked',
    );
    t.match(await run('exit', `${setup} --replace exit`), {
      code: 0,
      stdout: /^Ready: exit is one of 3 hosts/m,
    });
    t.match(
      await run('exit', `${setup} --replace exit`),
      { code: 0, stdout: /^Ready: /m },
      'and can be repeated',
    );
    await isWhole();
  },
);

for (const [name, script, address] of [
  [
    'IPv6 privacy addresses',
    `ip -4 address flush wan0; ip -6 address flush wan0 scope global; echo 2 >/proc/sys/net/ipv6/conf/wan0/use_tempaddr
     ip address add 2001:db8:1234:5678:9abc:def0:1234:5678/64 dev wan0 mngtmpaddr nodad
     until ip address show wan0 | grep -q temporary; do sleep 0.1; done`,
    '[2001:db8:1234:5678:9abc:def0:1234:5678]:8080',
  ],
  [
    'a default route with two next hops',
    'ip -6 route del default; ip route replace default nexthop via 10.91.21.254 nexthop via 10.91.21.253',
    '10.91.21.1:8080',
  ],
] as const)
  t.test(
    `the line names a stable address, and a shell reads it from 80 columns: ${name}`,
    { timeout: 180_000 },
    async (t) => {
      const { lab, exit } = await bareHosts(t);
      await lab.exec('exit', ['sh', '-ec', script]);
      const person = operate(exit.setup());
      await person.choose(FIRST_QUESTION, ONE_WAY);
      if (script.includes('nexthop'))
        await person.accept(/\? Is one of the uplinks metered\?\n/, /^no: use them/);
      t.match(await person.sees(SUMMARY), `Address    ${address}`);
      await person.accept(SUMMARY, /^Go ahead/);
      await person.leaves();
      const [shown = ''] = / {2}arctic setup --join.*?(?=\n\n|$)/s.exec(person.screen()) ?? [];
      const { stdout } = await lab.exec('entry', ['sh', '-ec', `arctic() { echo "$# $3"; }\n${shown}`]);
      const { secret } = parseJoin(shown) ?? {};
      t.equal(stdout, `3 ${secret}@${address}\n`);
    },
  );
