/** `arctic setup` off the usual way, at 80x24: changed defaults, wrong answers, Ctrl-C, NAT and the wrong license. */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { matchSnapshot } from '../../snapshot.ts';
import { bareHosts } from '../scenes/bare-hosts.ts';
import {
  FIRST_QUESTION,
  ONE_WAY,
  type Operator,
  operate,
  placeAndTest,
  SUMMARY,
  setUpFirst,
} from './usual-way.ts';

t.setTimeout(900_000);

/** Compares the screen from its last empty line before the question on. */
async function compare(t: Test, name: string, person: Operator, place: string): Promise<void> {
  const shown = await person.sees(/\(arrow keys, then Enter\)$/);
  const screen = `${shown.slice(shown.lastIndexOf('\n\n', shown.lastIndexOf('\n? ')) + 2)}\n`
    .replaceAll(place, '#'.repeat(place.length))
    .replace(/\d{4}-\d{2}-\d{2}/g, '####-##-##')
    .replace(`Name       ${hostname().split('.')[0]}\n`, 'Name       {host}\n');
  matchSnapshot(t, name, screen);
}

async function interrupt(t: Test, person: Operator, key: 'interrupt' | 'close' = 'interrupt'): Promise<void> {
  person.press(key);
  t.equal(await person.leaves(), 1);
  t.match(
    person.screen(),
    /Error: interrupted; nothing more was changed\. To resume from this step, run\s+'arctic setup'\s+again\.$/,
  );
}

/** Of one length on every machine, so that lines end where they ended when the screens were written. */
function shortDirectory(t: Test): string {
  const place = mkdtempSync('/tmp/as-');
  t.teardown(() => rmSync(place, { recursive: true, force: true }));
  return place;
}

t.test(
  'changed defaults survive Ctrl-C, and a host that was made the first by mistake can still join',
  async (t) => {
    const place = shortDirectory(t);
    const { lab, entry, exit } = await bareHosts(t, place);
    entry.env['HOME'] = place;

    const gone = operate(entry.setup());
    await gone.sees(FIRST_QUESTION);
    await compare(t, '01-first-or-joining', gone, place);
    await interrupt(t, gone, 'close');

    const before = operate(entry.setup());
    await before.choose(FIRST_QUESTION, /^Join/);
    await before.sees(/\? Invitation/);
    before.press('escape');
    await before.choose(/\? Invitation[\s\S]*\? What do you want to do\?\n/, ONE_WAY);
    await before.sees(SUMMARY);
    await compare(t, '02-summary-first', before, place);
    await before.choose(SUMMARY, /^Name/);
    await before.answer(/\? Name of this peer/, 'x'.repeat(64));
    await before.sees(/! A name must have 1 to 63 characters/);
    before.press('erase');
    await before.answer(/\? Name of this peer/, 'entry');
    await before.choose(SUMMARY, /^More settings/);
    await before.sees(/Expires +\d/);
    await before.choose(SUMMARY, /^Expires/);
    await before.answer(/\? License expiration/, '2099-01-31');
    await before.sees(SUMMARY);
    await interrupt(t, before);

    const resumed = operate(entry.setup());
    t.match(await resumed.sees(SUMMARY), /Name +entry\n/);
    await resumed.choose(SUMMARY, /^Go ahead/);
    t.equal(await resumed.leaves(), 0, resumed.screen());
    t.match(resumed.screen(), /valid\s+until\s+2099-01-31/);

    // Both hosts now have a license for the same customer, each from its own root.
    const { token } = await setUpFirst(exit);
    const script = await lab.cli('entry', ['setup', '--no-unit', '--yes', '--join', token], {
      env: entry.env,
      check: false,
      timeout: 120_000,
    });
    t.not(script.code, 0);
    t.match(
      script.stderr.replace(/\s+/g, ' '),
      /license mismatch.* To archive this host's event log and start over, add --restart/,
    );

    const person = operate(entry.setup('--join', token, '--no-service'));
    await person.choose(SUMMARY, /^Go ahead/);
    await person.answer(/\? Start over with the cluster's license\?/);
    t.equal(await person.leaves(120_000), 0, person.screen());
    t.match(person.screen(), /^Ready: entry is one of 2 hosts in the cluster\./m);
    const [aside = ''] = readdirSync(join(place, 'data')).filter((name) => name.startsWith('before-setup-'));
    t.ok(existsSync(join(place, 'data', aside, 'arctic.db')), 'the old log is kept');
  },
);

t.test('both hosts behind 1:1 NAT, a broken token, and Ctrl-C before the join', async (t) => {
  const place = shortDirectory(t);
  const { lab, entry, exit } = await bareHosts(t, place, {});
  for (const [name, own, other] of [
    ['entry', 1, 2],
    ['exit', 2, 1],
  ] as const) {
    const [inside, outside] = [`10.91.2.${own}`, `203.0.113.${own}`];
    await lab.exec(name, ['ip', 'route', 'add', `203.0.113.${other}`, 'via', `10.91.2.${other}`]);
    await lab.exec(name, ['ip', 'route', 'add', 'unreachable', `10.91.2.${other}`]);
    await lab.exec(name, [
      'nft',
      `table ip cloud {
        chain in { type nat hook prerouting priority -100; ip daddr ${outside} dnat to ${inside}; }
        chain out { type nat hook postrouting priority 100; oifname wan0 ip saddr ${inside} snat to ${outside}; }
      }`,
    ]);
  }
  exit.env['PARENT_INTERFACE'] = 'wan0';
  const { token } = await setUpFirst(exit, 'exit', 'full');
  t.match(token, /@10\.91\.2\.2:8080$/);

  const reach = async (person: Operator) => {
    await person.sees(/No peer responds at 10\.91\.2\.2:8080/);
    await person.answer(/\? Address of the inviting host/, '203.0.113.2');
  };
  const before = operate(entry.setup());
  await before.choose(FIRST_QUESTION, /^Join/);
  await before.answer(/\? Invitation/, token.slice(0, 40));
  await before.answer(
    /! the invitation is incomplete/,
    `arctic setup --join ${token.slice(0, 30)}\r${token.slice(30)}`,
  );
  await reach(before);
  await before.sees(/\? Address of this host\n/);
  await compare(t, '03-nat', before, place);
  await before.choose(/\? Address of this host\n/, /^203\.0\.113\.1:8080/);
  await before.sees(SUMMARY);
  await compare(t, '04-summary-joining', before, place);
  await interrupt(t, before);
  t.notMatch(readFileSync(entry.statePath, 'utf8'), /sec_|signature/);
  t.notOk(
    existsSync(join(entry.configDir, 'license.json')),
    'the license is written only after the go-ahead',
  );

  const person = operate(entry.setup('--name', 'entry'));
  await person.answer(/was not saved\. Paste it again\.\n\? Invitation/, token);
  await reach(person);
  await person.choose(SUMMARY, /^Go ahead/);
  await person.sees(/\? Network behind exit\n/, 90_000);
  await compare(t, '05-network', person, place);
  await person.choose(/\? Network behind exit\n/, /^another network/);
  await person.answer(/\? Network behind exit, such/, '10.91.1.0/24');
  await person.sees(/! .* is this host's own network, on lan0/);
  person.press('erase');
  await person.answer(/\? Network behind exit, such/, '10.91.3.0/24');
  await placeAndTest(person, 'beside');
  await person.answer(/Waiting for the first client/);
  t.equal(await person.leaves(), 0, person.screen());
  t.match(person.screen(), /\nNo client has used the service yet[^\n]*$/);
  t.match(person.screen(), /^Ready: service entry-exit carries/m);
  for (const [name, { env }] of [
    ['entry', entry],
    ['exit', exit],
  ] as const) {
    const peers: { address: string }[] = JSON.parse(
      (await lab.cli(name, ['peers', 'list', '--json'], { env })).stdout,
    );
    t.same(peers.map(({ address }) => address).sort(), ['203.0.113.1:8080', '203.0.113.2:8080'], name);
  }
});

t.test('a wrong license is refused in time, and the license and its key can be pasted', async (t) => {
  const { lab, entry, exit } = await bareHosts(t);
  const run = (name: 'entry' | 'exit', line: string) =>
    lab.cli(name, line.split(' '), { env: { entry, exit }[name].env, check: false, timeout: 120_000 });
  t.equal((await run('exit', 'setup --no-unit --yes --customer acme --name exit')).code, 0);
  const { token } = JSON.parse((await run('exit', 'peers invite --json')).stdout);
  for (const [member, says] of [
    [token, /exit would refuse this license/],
    ['10.91.21.1', /Give an invitation/],
  ])
    t.match(await run('entry', `setup --no-unit --yes --restart --customer acme --join ${member}`), {
      code: 2,
      stderr: says,
    });
  t.notOk(existsSync(join(entry.directory, 'data', 'arctic.db')));

  const person = operate(entry.setup('--first'));
  await person.choose(SUMMARY, /^More settings/);
  await person.sees(/License +issued/);
  await person.choose(SUMMARY, /^License/);
  await person.choose(/\? License\n/, /^paste/);
  await person.answer(/\? Paste the license/, 'this is no license\r');
  const license = readFileSync(join(exit.configDir, 'license.json'), 'utf8');
  await person.answer(/! This is not a license: it is not JSON\.\n\? Paste/, license.replaceAll('\n', '\r'));
  const [, key] = readFileSync(join(exit.configDir, 'trust-roots', 'root.pub'), 'utf8').split('\n');
  await person.answer(/\? Public key of the license's issuer, or the key file \(root\.pub\)$/, key);
  await person.choose(SUMMARY, /^Go ahead/);
  t.equal(await person.leaves(), 0, person.screen());
});
