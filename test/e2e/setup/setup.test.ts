import { existsSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { bareHosts } from '../scenes/bare-hosts.ts';
import { LINKS_ON_API_PORT } from '../scenes/closed-ports.ts';
import { joinAndRoute, operate, placeAndTest, SUMMARY, setUpFirst } from './usual-way.ts';

t.setTimeout(600_000);

const PORT = 9_000;
const oneLine = (screen: string): string => screen.replace(/\s+/g, ' ');

t.test('two bare hosts, by hand at 80x24, with one pasted line', async (t) => {
  const { lab, entry, exit } = await bareHosts(t);
  lab.spawn('server', [
    process.execPath,
    '-e',
    `require('node:http').createServer((_, answer) => answer.end('hello')).listen(${PORT}, '::')`,
  ]);

  const { person: first, token } = await setUpFirst(exit, 'exit', 'full');
  const rootKey = join(exit.directory, 'home', 'arctic-root', 'root.key');
  const license = JSON.parse(readFileSync(join(exit.configDir, 'license.json'), 'utf8'));
  t.ok(Date.parse(license.expires_at) - Date.now() > 19 * 365 * 86_400_000, 'the license lasts');
  for (const said of ['Ready: exit is the first', `valid until ${license.expires_at.slice(0, 10)}`])
    t.match(oneLine(first.screen()), said);
  // The terminal breaks a path that is longer than a line.
  t.match(first.screen().replace(/\s/g, ''), `offline:${rootKey}`);
  t.equal(statSync(rootKey).mode & 0o777, 0o600);
  t.notOk(existsSync(exit.statePath), 'nothing is left to resume');

  const second = await joinAndRoute(entry, token, '10.91.3.0/24', '--on-failure', 'reject');
  await placeAndTest(second, 'gateway');
  await second.sees(/Waiting for the first client/);
  await lab.exec('client', [
    process.execPath,
    '-e',
    `fetch('http://10.91.3.2:${PORT}').then((one) => one.text())`,
  ]);
  t.equal(await second.leaves(), 0, second.screen());
  t.match(second.screen(), /^Clients need no change if .*first client, 10\.91\.1\.2\.$/ms);
  t.match(
    second.screen(),
    /^Ready: service entry-exit carries 10\.91\.3\.0\/24, fd91:3::\/64 to exit,\sencrypted\.$/m,
  );
  t.notMatch(second.screen(), 'NOT encrypted');
  const questions = first.answers() + second.answers();
  t.equal(questions, 9, "the tutorial's six, two for a full member, and the way back for reject");
  t.equal(statSync(join(entry.configDir, 'license.json')).mode & 0o777, 0o600);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are what is looked for
  t.notMatch(second.raw(), /\u001b\[(3[0-7]|1|2)m/, 'NO_COLOR holds for every prompt');

  const invitations = await lab.cli('entry', ['peers', 'invitations'], { env: entry.env });
  t.match(invitations.stdout, /^inv_\w+ +used .* entry +exit-admin$/m);
  t.equal(invitations.stderr, '', 'no note says that the cluster is open');

  const services = await lab.cli(
    'entry',
    ['services', 'list', '--json', '--url', 'https://10.91.21.1:8080'],
    {
      env: { ...entry.env, NODE_EXTRA_CA_CERTS: join(exit.configDir, 'api.crt') },
    },
  );
  t.match(
    JSON.parse(services.stdout),
    ['entry-exit', 'exit-entry'].map((name) => ({ name, on_failure: 'reject', transport_type: 'auto' })),
    'another host can verify the certificate',
  );

  const arctic = (line: string) =>
    lab.cli('entry', line.split(' '), { env: entry.env, check: false, timeout: 60_000 });
  const repeated = await arctic(`setup --no-unit --yes --json --join ${token} --prove 10.91.3.2:${PORT}`);
  t.match(JSON.parse(repeated.stdout), { did: { length: 0 }, proof: { proved: true } }, repeated.stderr);
  t.same(Object.keys(JSON.parse(repeated.stdout)), ['did', 'commands', 'cluster_yaml', 'proof']);

  await t.test('with TCP 61000 dropped, the last lines name the port', async (t) => {
    // One open direction would be enough, and so would links on the API's port.
    const chains = ['input', 'output'].map(
      (hook) =>
        `chain ${hook} { type filter hook ${hook} priority 0; tcp dport 61000 drop; ${LINKS_ON_API_PORT} drop; };`,
    );
    await lab.exec('exit', ['nft', `table inet site { ${chains.join(' ')} }`]);
    const person = operate(entry.setup('--prove', `10.91.3.2:${PORT}`));
    await person.choose(SUMMARY, /^Go ahead/);
    await person.choose(
      /\? Network behind exit\n/,
      /^10\.91\.3\.0\/24, fd91:3::\/64 +check service entry-exit/,
    );
    t.equal(await person.leaves(120_000), 6);
    t.match(
      oneLine(person.screen()),
      /Failed: service entry-exit does not carry .* Cause: TCP 61000 of exit .* Fix: Open TCP 61000 .* is rejected\. Then run 'arctic setup' again[^.]*\.$/,
    );
    t.notMatch(person.raw(), /Done|Ready|could not connect to the server/);
    await lab.exec('exit', ['nft', 'delete table inet site']);
  });

  const unproved = await arctic(
    'setup --no-unit --yes --dest-cidr 10.7.0.0/16,10.91.3.2/32 --dest-cidr fd07::/64 --prove 10.91.3.2:1',
  );
  t.match(unproved, { code: 6, stderr: /into the existing service\s+entry-exit/ });
  t.notMatch(unproved.stdout, 'services create');
  t.match((await arctic('routes list')).stdout, /10\.7\.0\.0\/16.*10\.91\.3\.2\/32.*fd07::\/64/s);
  await arctic('services delete entry-exit --yes');
  const again = await lab.cli(
    'entry',
    ['setup', '--no-unit', '--yes', '--json', '--license-file', join(entry.configDir, 'license.json')],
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
  const did = [/^started the agent/, /^created new client credentials/];
  t.match(JSON.parse(later.stdout).did, did, 'a member whose agent is down needs no license for it');
});

t.test('unattended: what is missing or wrong is named, with exit code 2, and nothing is done', async (t) => {
  const { lab, entry } = await bareHosts(t);
  const run = (...flags: string[]) =>
    lab.cli('entry', ['setup', '--no-unit', ...flags], { env: entry.env, check: false, timeout: 60_000 });
  for (const [flags, says] of [
    [[], /interactive setup needs a terminal; without one, add --unattended/],
    [['--yes'], /setup needs a license: give --license-file FILE or --customer ID/],
    [['--yes', '--license-file', '/nowhere'], /--license-file: cannot read \/nowhere/],
    [['--yes', '--customer', 'a b'], /--customer: A customer id may contain/],
    [['--yes', '--customer', 'acme', '--name', ''], /--name: A name must/],
    [
      ['--yes', '--customer', 'acme', '--parent-interface', 'nope0'],
      /--parent-interface: interface nope0 is missing or down/,
    ],
    [['--yes', '--customer', 'acme', '--tls-cert', '/nowhere', '--tls-key', 'x'], /--tls-cert: cannot read/],
    [['--yes', '--customer', 'acme', '--join', 'x:y'], /--join: Enter HOST:PORT/],
    [
      ['--yes', '--customer', 'acme', '--license-expires', '2001-01-01'],
      /--license-expires: Enter a future date/,
    ],
    [
      ['--yes', '--customer', 'acme', '--advertise-address', 'a b'],
      /--advertise-address: Enter an IP address/,
    ],
    [
      ['--yes', '--join', `sec_${'a'.repeat(43)}@10.91.21.1:1`],
      /refused\. If the inviting host has a different address/,
    ],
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

t.test('unattended: the token alone joins, also with an agent that runs already', async (t) => {
  const { lab, entry, exit } = await bareHosts(t);
  const run = (name: 'entry' | 'exit', line: string) =>
    lab.cli(name, line.split(' '), { env: { entry, exit }[name].env, timeout: 120_000 });
  await run('exit', 'setup --no-unit --yes --customer acme --name exit --closed');
  const { token } = JSON.parse((await run('exit', 'peers invite --json')).stdout);
  await lab.startAgent('entry');
  const flags = `--join ${token} --name entry --advertise-address 10.91.1.1 --dest-cidr 10.91.3.0/24`;
  const { stdout, stderr } = await run('entry', `setup --no-unit --yes ${flags}`);
  t.match(stdout, /^Ready: service entry-exit/m, stderr);
  t.match(
    stdout,
    /^Traffic to fd91:3::\/64 behind exit is bypassed, NOT encrypted.*\n {2}arctic routes add /m,
  );
  t.notMatch(stdout + stderr, 'sec_');
  const peers: { address: string }[] = JSON.parse((await run('exit', 'peers list --json')).stdout);
  t.same(peers.map(({ address }) => address).sort(), ['10.91.1.1:8080', '10.91.21.1:8080']);
  const services = JSON.parse((await run('entry', 'services list --json')).stdout);
  t.match(
    services,
    { length: 1, 0: { transport_type: 'tcp', route_count: 1 } },
    'a script gets the released service',
  );
  const own = await run('entry', 'setup --no-unit --yes --dest-cidr 10.91.1.0/24');
  t.match(
    own.stdout,
    /^Failed: .*\nCause: 10\.91\.1\.0\/24 is this host's own network/m,
    'with the released exit code',
  );
});
