import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { bareHosts } from './bare-hosts.ts';
import { COLUMNS, type Person } from './terminal.ts';

const PORT = 9_000;

/** Counts what a person answers. */
function counting(person: Person) {
  let count = 0;
  return {
    get count() {
      return count;
    },
    async answer(question: RegExp, text: string) {
      await person.sees(question);
      if (text !== '') person.type(text);
      person.press('enter');
      count += 1;
    },
    async choose(question: RegExp, downs: number) {
      await person.sees(question);
      for (let step = 0; step < downs; step++) person.press('down');
      person.press('enter');
      count += 1;
    },
  };
}

t.test('two bare hosts, by hand at 80x24, to a proven accelerated connection', async (t) => {
  const { lab, entry, exit } = await bareHosts(t);
  const began = performance.now();
  lab.spawn('server', [
    process.execPath,
    '-e',
    `require('node:http').createServer((_, answer) => answer.end('hello')).listen(${PORT}, '::')`,
  ]);

  const first = exit.setup();
  const atExit = counting(first);
  await atExit.choose(/\? License\n> a license file/, 2);
  await atExit.answer(/\? Customer id/, 'acme');
  await atExit.answer(/\? Name of this peer \(/, 'exti');
  await first.sees(/\? Parent interface\n/);
  first.press('escape');
  await atExit.answer(/\? Name of this peer \(exti\)/, 'exit');
  await atExit.choose(/peer exit\n.*\? Parent interface\n> lan0/s, 1);
  await atExit.choose(/\? TLS for the API\n> a self-signed/, 0);
  await atExit.choose(/\? Cluster\n> a new one/, 0);
  await atExit.answer(/\? Require an invitation/, '');
  const plan = await first.sees(/Go ahead\? \(Y\/n\)/);
  for (const line of [/License +issued for cust_acme/, /Bootstrap +as exit/, /Cluster +a new one/])
    t.match(plan, line);
  await atExit.answer(/Go ahead/, '');
  t.equal(await first.leaves(), 0, first.screen());
  t.match(first.screen(), /The same as cluster\.yaml:\n {2}version: v1\n/);
  t.notOk(existsSync(exit.statePath), 'nothing is left to resume');
  t.equal(statSync(join(exit.directory, 'home', 'arctic-root', 'root.key')).mode & 0o777, 0o600);

  // The license and the public root go to the other host as an operator would carry them.
  const carried = join(entry.directory, 'home', 'carried');
  mkdirSync(carried);
  copyFileSync(join(exit.configDir, 'license.json'), join(carried, 'license.json'));
  copyFileSync(join(exit.directory, 'home', 'arctic-root', 'root.pub'), join(carried, 'root.pub'));

  const invitation = /arctic setup --join (sec_\S+)/.exec(first.raw())?.[1] ?? '';
  const second = entry.setup();
  const atEntry = counting(second);
  await atEntry.choose(/\? License\n> a license file/, 0);
  await atEntry.answer(/\? License file/, '~/carried/license.json');
  await atEntry.answer(/\? Name of this peer/, 'entry');
  await atEntry.choose(/\? Parent interface\n/, 0);
  await atEntry.choose(/\? TLS for the API\n/, 2);
  await atEntry.choose(/\? Cluster\n/, 1);
  await atEntry.answer(/\? Invitation, or/, invitation);
  await atEntry.answer(/Go ahead/, '');
  await atEntry.answer(/\? Make a first service/, '');
  t.notMatch(readFileSync(entry.statePath, 'utf8'), /sec_/, 'the invitation is not saved');
  await atEntry.choose(/\? Network behind exit\n> 10\.91\.3\.0\/24 {2}on its lan0/, 0);
  await atEntry.choose(/\? While exit is unreachable\n/, 1);
  await atEntry.answer(/\? Prove it with a connection/, `10.91.3.2:${PORT}`);
  t.equal(await second.leaves(), 0, second.screen());
  t.match(
    second.raw().replace(/\r/g, ''),
    /Proved: a connection to 10\.91\.3\.2:9000 went through service entry-exit: \d+ bytes\s+came back\./,
  );
  t.ok(atEntry.count <= 12 && atExit.count <= 12, `${atExit.count} and ${atEntry.count} answers`);
  t.comment(
    `two bare hosts to a proven connection: ${atExit.count} + ${atEntry.count} answers, ${((performance.now() - began) / 1_000).toFixed(1)} s`,
  );
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are what is looked for
  t.notMatch(second.raw(), /\u001b\[(3[0-7]|1|2)m/, 'NO_COLOR holds for every prompt');
  for (const line of second.screen().split('\n')) t.ok(line.length <= COLUMNS);

  const invitations = await lab.cli('entry', ['peers', 'invitations'], { env: entry.env });
  t.match(invitations.stdout, /^inv_\w+ +used .* entry +exit-admin$/m);
  t.equal(invitations.stderr, '', 'no note says that the cluster is open');

  const services = await lab.cli('entry', ['services', 'list', '--json', '--url', 'https://10.91.2.2:8080'], {
    env: { ...entry.env, NODE_EXTRA_CA_CERTS: join(exit.configDir, 'api.crt') },
  });
  t.match(JSON.parse(services.stdout), [{ on_failure: 'reject' }], 'another host can verify the certificate');

  const arctic = (line: string) =>
    lab.cli('entry', line.split(' '), { env: entry.env, check: false, timeout: 60_000 });
  const unproved = await arctic(
    'setup --no-unit --yes --dest-cidr 10.7.0.0/16,10.91.3.2/32 --dest-cidr fd07::/64 --prove 10.91.3.2:1',
  );
  t.match(unproved, { code: 6, stderr: /into the existing service\s+entry-exit/ });
  t.notMatch(unproved.stdout, 'services create');
  t.match((await arctic('routes list')).stdout, /10\.7\.0\.0\/16.*10\.91\.3\.2\/32.*fd07::\/64/s);
  await arctic('services delete entry-exit --yes');
  const again = await lab.cli(
    'entry',
    ['setup', '--no-unit', '--yes', '--json', '--license-file', join(carried, 'license.json')],
    { env: entry.env, check: false, timeout: 60_000 },
  );
  t.equal(again.code, 0, again.stderr);
  t.same(JSON.parse(again.stdout).did, [], 'the deleted service is not made again');

  process.kill(Number(readFileSync(join(entry.directory, 'data', 'agent.pid'), 'utf8')), 'SIGKILL');
  rmSync(join(entry.directory, 'home', '.config'), { recursive: true });
  const later = await lab.cli('entry', ['setup', '--no-unit', '--yes', '--json'], {
    env: entry.env,
    check: false,
    timeout: 60_000,
  });
  t.equal(later.code, 0, later.stderr);
  const did = [/^started the agent/, /^made new client credentials/];
  t.match(JSON.parse(later.stdout).did, did, 'a member whose agent is down needs no license for it');
});

t.test('unattended: what is missing or wrong is named, with exit code 2, and nothing is done', async (t) => {
  const { lab, entry } = await bareHosts(t);
  const run = (...flags: string[]) =>
    lab.cli('entry', ['setup', '--no-unit', ...flags], { env: entry.env, check: false, timeout: 60_000 });
  for (const [flags, says] of [
    [[], /setup asks on a terminal; without one, add --yes/],
    [['--yes'], /setup needs a license: give --license-file FILE or --customer ID/],
    [['--yes', '--license-file', '/nowhere'], /--license-file: cannot read \/nowhere/],
    [['--yes', '--customer', 'a b'], /--customer: A customer id has/],
    [['--yes', '--customer', 'acme', '--name', ''], /--name: A name has/],
    [
      ['--yes', '--customer', 'acme', '--parent-interface', 'nope0'],
      /--parent-interface: there is no interface nope0/,
    ],
    [['--yes', '--customer', 'acme', '--tls-cert', '/nowhere', '--tls-key', 'x'], /--tls-cert: cannot read/],
    [['--yes', '--customer', 'acme', '--join', 'x:y'], /--join: HOST:PORT/],
    [['--yes', '--customer', 'acme', '--license-file', 'x'], /contradict each other/],
  ] as const) {
    rmSync(entry.statePath, { force: true });
    const answer = await run(...flags);
    t.equal(answer.code, 2, `${flags.join(' ')}: ${answer.stderr}`);
    t.match(answer.stderr, says);
    t.notMatch(answer.stderr, /\n {4}at /, 'no stack');
  }
  t.notOk(existsSync(join(entry.directory, 'data', 'arctic.db')));
});
