/** Setup among connected offices, off the usual way. */
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { bootMachines } from '../manual/machines.ts';
import { started, TRAFFIC } from './offices.ts';
import { SUMMARY } from './usual-way.ts';

t.setTimeout(1_500_000);
const LIMIT = { timeout: 400_000 };

const lab = await createLab({ sites: true, agents: ['hq', 'paris', 'rome', 'oslo', 'bern', 'riga', 'graz'] });
t.teardown(() => lab.destroy());
const { run, type } = await bootMachines(lab, {});
const json = async (line: string) => JSON.parse((await run('hq', `arctic ${line} --json`)).stdout);
const invite = async (flags = '') => `arctic setup --join ${(await json(`peers invite ${flags}`)).token}`;
async function script(host: string, line: string) {
  const result = await run(host, `${line} --unattended`, { check: false, timeout: 200_000 });
  t.comment(`${host}: ${result.stdout || result.stderr}`);
  return result;
}
async function renumber(office: string, prefix: string): Promise<void> {
  await run(office, `ip address flush lan0 scope global; ip address add ${prefix}.1/24 dev lan0`);
  await run(
    `${office}-lan`,
    `ip address flush eth0 scope global; ip address add ${prefix}.2/24 dev eth0; ip route add default via ${prefix}.1`,
  );
}
/** By TCP, UDP and ping. */
const seenAtHq = async (host: string) =>
  Object.values(JSON.parse((await lab.exec(host, [...TRAFFIC, 'probe', '20', '10.92.0.2'])).stdout));
const as = (address: string) => [address, address, 'answered'];

t.test('a modem and a VPN are no LANs of the head office', LIMIT, async (t) => {
  await run(
    'hq',
    `ip address add 10.92.0.1/24 dev lan0
    ip link add eth5 up type veth; ip address add 192.168.8.100/24 dev eth5 valid_lft 9000 preferred_lft 9000
    ip tuntap add office mode tap; ip link set office up; ip address add 10.8.0.1/24 dev office`,
  );
  await run('client', 'ip address add 10.92.0.2/24 dev eth0');
  await started(lab.spawn('client', [...TRAFFIC, 'serve', '10.92.0.2']));
  const first = await script('hq', 'arctic setup --connect-sites --branches-reach hub');
  t.equal(first.code, 0);
  t.notMatch(first.stdout, 'sec_');
  t.strictSame((await json('peers get hq')).client_networks, ['10.91.1.0/24', '10.92.0.0/24', 'fd91:1::/64']);
  t.strictSame((await json('setup --unattended --connect-sites')).did, [], 'a second run changes nothing');
});

t.test('of two branches with one subnet, the slower one resumes with a mapped network', LIMIT, async (t) => {
  await renumber('rome', '10.91.3');
  const slower = type('rome', await invite());
  t.teardown(() => slower.end());
  await slower.sees(SUMMARY);

  await run('paris', 'ip address add 2001:db8:3::1/64 dev lan0');
  const token = await invite();
  t.match(await script('paris', token), {
    code: 2,
    stderr: /IPv6 traffic to the other sites is NOT encrypted/,
  });
  const faster = await script('paris', `${token} --networks 10.91.3.0/24`);
  t.equal(faster.code, 0);
  await run('hq', /arctic sites update (.*\\\n)*.*/.exec(faster.stdout)?.[0] ?? 'false');
  t.ok(
    (await json('peers get paris')).client_networks.includes('2001:db8:3::/64'),
    'the printed command adds a global prefix',
  );

  slower.press('enter');
  t.not(await slower.leaves(120_000), 0);
  t.comment(slower.screen());
  const again = type('rome', 'arctic setup --placement gateway --no-line-test --no-wait-for-client');
  t.teardown(() => again.end());
  await again.accept(/\? How do you want to connect/, /seen by other sites as 10.201.1.0/);
  await again.accept(SUMMARY, /^Go ahead/);
  t.equal(await again.leaves(120_000), 0, again.screen());
  t.strictSame(await seenAtHq('rome-lan'), as('10.201.1.2'));
  t.strictSame(await seenAtHq('server'), as('10.91.3.2'));
});

t.test("a branch with the head office's subnet reaches its other LAN", LIMIT, async (t) => {
  await renumber('oslo', '10.91.1');
  const line = await invite();
  t.match(await script('oslo', line), { code: 2, stderr: '--no-connect-sites' });
  t.equal((await script('oslo', `${line} --no-connect-sites`)).code, 0, 'the invitation is unused');
  t.strictSame(await seenAtHq('oslo-lan'), as('10.92.0.1'));
  t.strictSame(JSON.parse((await script('oslo', `${line} --json`)).stdout).did, []);
});

t.test(
  'a replacement takes over the site, also after it became a head office by mistake',
  LIMIT,
  async (t) => {
    await run('paris', 'systemctl stop arctic');
    await renumber('bern', '10.91.3');
    await script('bern', 'arctic setup --connect-sites');
    t.match(await script('bern', `${await invite('--replace paris')} --restart`), {
      code: 0,
      stdout: 'Ready: site paris',
    });
    t.strictSame(await seenAtHq('bern-lan'), as('10.91.3.2'));
    await run('bern', 'systemctl stop arctic');
    t.match(await script('bern', 'arctic setup --connect-sites --prove 10.92.0.2:7000'), {
      code: 0,
      stdout: 'Proved:',
    });
  },
);

t.test('a second gateway gives the shared address', LIMIT, async (t) => {
  await run('riga', 'ip address flush lan0 scope global; ip address add 10.91.3.3/24 dev lan0');
  const line = await invite('--site paris');
  t.match(await script('riga', line), { code: 2, stderr: '--shared-address' });
  t.match(await script('riga', `${line} --shared-address 10.91.3.1`), {
    code: 0,
    stdout: 'Ready: site paris',
  });
  t.strictSame(await seenAtHq('bern-lan'), as('10.91.3.2'));
  t.match(await script('hq', 'arctic setup --connect-sites'), { code: 0, stdout: 'arctic peers invite' });
});

t.test('a gateway next to a router is ready, and prints the routes for its clients', LIMIT, async (t) => {
  await run('graz', 'ip link delete lan0');
  t.match(await script('graz', await invite()), {
    code: 0,
    stdout: /ip route add 10\.92\.0\.0\/24 via 10\.91\.26\.1\n.*Ready: site graz/s,
  });
});

t.test('a site whose head office is down is not ready', LIMIT, async (t) => {
  await run('hq', 'systemctl stop arctic');
  t.match(await script('bern', 'arctic setup'), { code: 6, stdout: 'Failed: site paris' });
});
