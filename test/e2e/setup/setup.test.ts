import { existsSync, readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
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
  t.match(first.screen(), license.expires_at.slice(0, 10));
  // The terminal breaks a path that is longer than a line.
  t.match(first.screen().replace(/\s/g, ''), dirname(rootKey));
  t.equal(statSync(rootKey).mode & 0o777, 0o600);
  t.notOk(existsSync(exit.statePath), 'nothing is left to resume');

  const second = await joinAndRoute(entry, token, '10.91.3.0/24');
  await placeAndTest(second, 'gateway');
  await second.sees(/Waiting for the first client/);
  await lab.exec('client', [
    process.execPath,
    '-e',
    `fetch('http://10.91.3.2:${PORT}').then((one) => one.text())`,
  ]);
  t.equal(await second.leaves(), 0, second.screen());
  t.match(second.screen().trimEnd().split('\n').at(-1), '10.91.1.2', 'the last line names the first client');
  const questions = first.answers() + second.answers();
  t.equal(questions, 9, "the tutorial's six, two for a full member, and the way back for reject");
  t.equal(statSync(join(entry.configDir, 'license.json')).mode & 0o777, 0o600);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are what is looked for
  t.notMatch(second.raw(), /\u001b\[(3[0-7]|1|2)m/, 'NO_COLOR holds for every prompt');

  const invitations = await lab.cli('entry', ['peers', 'invitations', '--json'], { env: entry.env });
  t.match(JSON.parse(invitations.stdout), [{ state: 'used', used_by: /^peer_/, client_name: 'exit-admin' }]);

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
  const networksOf = (routes) => routes.map(({ dest_cidr }) => dest_cidr);
  t.same(networksOf(JSON.parse(services.stdout)[0].routes), ['10.91.3.0/24', 'fd91:3::/64']);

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
    await person.choose(/\? Network behind exit\n/, /^10\.91\.3\.0\/24, fd91:3::\/64 .*entry-exit/);
    t.equal(await person.leaves(120_000), 6);
    t.match(oneLine(person.screen()), 'TCP 61000');
    await lab.exec('exit', ['nft', 'delete table inet site']);
  });

  const unproved = await arctic(
    'setup --no-unit --yes --json --dest-cidr 10.7.0.0/16,10.91.3.2/32 --dest-cidr fd07::/64 --prove 10.91.3.2:1',
  );
  t.equal(unproved.code, 6, unproved.stderr);
  t.notMatch(JSON.parse(unproved.stdout).commands.join('\n'), 'services create');
  const routes = JSON.parse((await arctic('routes list --service entry-exit --json')).stdout);
  t.same(
    networksOf(routes).slice(2),
    ['10.7.0.0/16', '10.91.3.2/32', 'fd07::/64'],
    'the existing service gets them',
  );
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
  t.equal(
    (await arctic('peers list')).code,
    0,
    'a member whose agent is down gets it back, and a credential, without a license',
  );
});

t.test(
  'unattended: a wrong flag is named, and the token alone joins, also with an agent that runs already',
  async (t) => {
    const { lab, entry, exit } = await bareHosts(t);
    // test/unit/setup/unattended.test.ts has the other flags, and the sentences.
    for (const [flags, names] of [
      [[], '--unattended'],
      [['--yes', '--customer', 'acme', '--parent-interface', 'nope0'], '--parent-interface'],
      [['--yes', '--join', `sec_${'a'.repeat(43)}@10.91.21.1:1`], '10.91.21.1:1'],
    ] as const) {
      const answer = await lab.cli('entry', ['setup', '--no-unit', ...flags], {
        env: entry.env,
        check: false,
        timeout: 60_000,
      });
      t.match(answer, { code: 2, stderr: names }, flags.join(' '));
      t.notMatch(answer.stderr, /\n {4}at /, 'no stack');
      rmSync(entry.statePath, { force: true });
    }
    t.notOk(existsSync(join(entry.directory, 'data', 'arctic.db')), 'nothing is done');

    const run = (name: 'entry' | 'exit', line: string) =>
      lab.cli(name, line.split(' '), { env: { entry, exit }[name].env, timeout: 120_000 });
    await run('exit', 'setup --no-unit --yes --customer acme --name exit --closed');
    const { token } = JSON.parse((await run('exit', 'peers invite --json')).stdout);
    await lab.startAgent('entry');
    const flags = `--join ${token} --name entry --advertise-address 10.91.1.1 --dest-cidr 10.91.3.0/24`;
    const { stdout, stderr } = await run('entry', `setup --no-unit --yes ${flags}`);
    t.match(
      stdout,
      /arctic routes add .* fd91:3::\/64$/m,
      'it offers the command for the network that is left out',
    );
    t.notMatch(stdout + stderr, 'sec_');
    const peers: { address: string }[] = JSON.parse((await run('exit', 'peers list --json')).stdout);
    t.same(peers.map(({ address }) => address).sort(), ['10.91.1.1:8080', '10.91.21.1:8080']);
    const services = JSON.parse((await run('entry', 'services list --json')).stdout);
    t.match(
      services,
      { length: 2, 0: { transport_type: 'auto', route_count: 1, verdict: { traffic: 'carried' } } },
      "a script gets the wizard's transport and its way back",
    );
    const own = await lab.cli('entry', 'setup --no-unit --yes --dest-cidr 10.91.1.0/24'.split(' '), {
      env: entry.env,
      check: false,
      timeout: 120_000,
    });
    t.match(
      own,
      { code: 6, stdout: /arctic routes update \d+ --service entry-exit[\s\\]+--include-local/ },
      'its own network needs a flag',
    );
  },
);
