/** A head office with two gateways, and Debian's keepalived with the file that `sites keepalived` prints. */
import { execFileSync, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { unpackDaemon } from '../clients/programs.ts';
import { applied } from '../scenes/barrier.ts';
import { sourceSeen } from '../scenes/source-echo.ts';
import { createSites, within } from './site.ts';

const debian = unpackDaemon(
  ['keepalived'],
  ['libnl-genl-3-200', 'libnftnl11', 'libsnmp-dev', 'libglib2.0-bin'],
);
const SHARED = '10.91.1.254';
const VOICE = '10.91.9.254';
const PAIR = ['a', 'b'];

t.test('the shared address moves only for the faults of its gateway', { timeout: 400_000 }, async (t) => {
  const s = await createSites(t, { a: 'public', b: 'public', paris: 'public', rome: 'public' });
  const { lab } = s;
  const [hq, paris, rome] = ['a', 'paris', 'rome'].map(s.lanOf);
  const sh = async (host, script) => (await lab.exec(host, ['sh', '-ec', script])).stdout;
  // The head office's LAN host is its switch too.
  await sh('b', 'ip link del lan0');
  // Otherwise it would reply to ARP on a port that has left the bridge.
  await sh(hq.host, 'echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore');
  await sh(
    hq.host,
    `ip link add eth1 type veth peer name lan0 netns ${lab.host('b').namespace}; ip link add br0 up address 02:00:00:00:00:01 type bridge; ip address flush dev eth0
     ip link set eth0 master br0; ip link set eth1 up master br0
     ip address add ${hq.address}/24 dev br0; ip route add default via ${SHARED}`,
  );
  await sh('b', 'ip link set lan0 up; ip address add 10.91.1.12/24 dev lan0');
  for (const [index, host] of PAIR.entries())
    await sh(host, `ip address add 10.91.9.${index + 1}/24 dev lan0`);
  const create = (name, gateways, { network }, more = {}) =>
    s.call('a', 'POST', '/v1/sites', {
      name,
      gateway_ids: gateways.map(s.idOf),
      networks: [network],
      ...more,
    });
  await create('hq', PAIR, hq, { shared_address: SHARED });
  await create('paris', ['paris'], paris);
  await create('rome', ['rome'], rome);
  await s.call('a', 'POST', '/v1/sites/connect');
  await applied(s.members);

  const holds = async (host, address = SHARED) =>
    (await sh(host, 'ip -o address')).includes(` ${address}/24 `);
  const isFit = async (host, query = 'pair') =>
    (await s.memberOf(host).agent.request('GET', `/readyz?${query}=true`)).status === 200;
  const reports = async (host, code) => (await s.arctic(host, 'doctor', '--json')).stdout.includes(code);
  const carries = () =>
    within('paris reaches the head office', async () => {
      return (await sourceSeen(lab, paris.host, hq.address, 'tcp')) === paris.address;
    });
  const cut = (host) =>
    lab.exec(host, [
      'nft',
      `table inet cut { chain in { type filter hook prerouting priority -500; iifname "wan0" drop; }; chain out { type filter hook postrouting priority 500; oifname "wan0" drop; }; }`,
    ]);
  const print = (host, ...argv) => s.arctic(host, 'sites', 'keepalived', ...argv);
  async function startKeepalived(host) {
    const { stdout } = await print(host, 'hq', '--also', VOICE);
    const file = (name) => join(lab.host(host).directory, name);
    writeFileSync(file('keepalived.conf'), stdout);
    const files = ['-f', file('keepalived.conf'), '-p', file('keepalived.pid'), '-r', file('vrrp.pid')];
    // No proxy listens there.
    const proxy = ['env', 'http_proxy=http://127.0.0.1:3128', 'ALL_PROXY=http://127.0.0.1:3128'];
    return lab.spawn(host, [...proxy, `${debian}/usr/sbin/keepalived`, '-nlPG', ...files]);
  }

  t.match(await print('a', 'paris'), { code: 1, stderr: 'no second gateway' });
  t.match(await print('a', 'hq', '--also', '10.7.0.1'), {
    code: 1,
    stderr: '10.7.0.1 is in no network of a',
  });
  t.match(await print('a', 'hq', '--also', '10.91.9.1'), {
    code: 1,
    stdout: /^$/,
    stderr: "a's own address",
  });
  t.match((await print('a', 'hq')).stderr, 'ufw allow in on lan0 to 224.0.0.18');
  t.match(await print('paris', 'hq'), { code: 0, stdout: 'keepalived.conf of a and b', stderr: '--readyz' });
  await within('nobody holds the address', () => reports('b', 'shared-address-unheld'));

  const first = await startKeepalived('a');
  await within('a holds the address', () => holds('a'));
  const second = await startKeepalived('b');
  const takeovers = () => [first, second].map((one) => one.output().split('Entering MASTER').length - 1);
  await carries();
  await within('the standby is ready', () => isFit('b'));
  t.notOk(await reports('b', 'shared-address-'));

  await cut('rome');
  for (const host of PAIR) await within(`${host} misses rome`, async () => !(await isFit(host, 'exits')));
  t.same(await Promise.all(PAIR.map((host) => isFit(host))), [true, true], 'a dead branch trips no check');
  t.same(takeovers(), [1, 0]);

  await cut('a');
  await within('b holds both addresses', async () => (await holds('b')) && holds('b', VOICE));
  await carries();

  await sh('a', 'nft delete table inet cut');
  await within('a is ready again', () => isFit('a'));
  await within('its keepalived knows', async () => /from 50 to 150\s*$/.test(first.output()));
  await carries();
  t.same([await holds('a'), ...takeovers()], [false, 1, 1], 'the address does not move back');

  // The standby's switch port passes nothing, and keeps its carrier.
  await sh(hq.host, 'ip link set eth0 nomaster');
  await within('a has noticed that it is cut off', async () => /from 150 to 50\s*$/.test(first.output()));
  await carries();
  await within('a names the fault', () => reports('a', 'the VLAN of its switch port'));
  await sh(hq.host, 'ip link set eth0 master br0');
  await within('a gives the address up', async () => !(await holds('a')));
  await carries();
  t.same([await holds('b'), ...takeovers()], [true, 2, 1], 'a dead port of the standby moves nothing');
  await within('a is a standby again', async () => /from 50 to 150\s*$/.test(first.output()));

  // b is paused, and has the higher address, so it keeps the shared one afterwards.
  const [macA, macB] = await Promise.all(
    PAIR.map(async (host) => JSON.parse(await sh(host, 'ip -j link show lan0'))[0].address),
  );
  async function routesThrough(host) {
    await lab.exec(hq.host, ['bash', '-c', `echo > /dev/udp/${paris.address}/9`]);
    return (await sh(hq.host, `ip neighbour show ${SHARED}`)).includes(host === 'a' ? macA : macB);
  }
  const pids = execFileSync('ip', ['netns', 'pids', lab.host('b').namespace], { encoding: 'utf8' });
  const signal = (name) => {
    for (const pid of pids.trim().split('\n')) spawnSync('kill', [`-${name}`, pid]);
  };
  // A busy client never asks for its router again.
  await sh(hq.host, 'echo 3600000 > /proc/sys/net/ipv4/neigh/br0/base_reachable_time_ms');
  await sh(hq.host, 'echo 3600 > /proc/sys/net/ipv4/neigh/br0/delay_first_probe_time');
  signal('STOP');
  try {
    await sh(hq.host, 'ip link set eth1 nomaster');
    await within('the client uses a', () => routesThrough('a'));
    // keepalived repeats its announcement once, after 5 s.
    await sleep(6_000);
    await sh(hq.host, 'ip link set eth1 master br0');
  } finally {
    signal('CONT');
  }
  await within('the client uses the only holder', async () => {
    const held = await Promise.all(PAIR.map((host) => holds(host)));
    return held[0] !== held[1] && routesThrough(held[0] ? 'a' : 'b');
  });
  await t.resolves(carries(), 'the pair heals after a pause');

  const [holder, standby] = (await holds('a')) ? PAIR : PAIR.toReversed();
  await sh(standby, `ip address add ${SHARED}/24 dev lan0`);
  await t.resolves(within('both hold the address', () => reports(holder, 'shared-address-doubled')));
});
