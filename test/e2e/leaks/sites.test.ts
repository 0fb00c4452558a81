/** The border of connected sites. The witnesses are captures at the provider and in each LAN. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { callerOf } from '../scenes/cluster.ts';
import { sourceSeen } from '../scenes/source-echo.ts';
import { createSites, within } from '../topologies/site.ts';
import { TRAFFIC } from './site.ts';

const UNBUILT = '10.77.0.0/24';
const CONNECT = `python3 -Sc "import errno, socket
s = socket.socket(); s.settimeout(2); print(errno.errorcode[s.connect_ex(('10.77.0.9', 443))])"`;

t.test('forged packets enter no site, and decrypted ones leave none', { timeout: 300_000 }, async (t) => {
  const s = await createSites(t, { a: 'public', hq: 'public', b: 'public' });
  const { lab } = s;
  const [a, hq, b] = s.names.map(s.lanOf);
  const sh = (host: string, script: string) => lab.exec(host, ['sh', '-ec', script]);
  const spawn = (host: string, ...argv: string[]) => lab.spawn(host, ['python3', '-S', TRAFFIC, ...argv]);
  // As dhcpcd does, which replaces the kernel's route to a connected network.
  await sh('b', `ip route del ${b.network}; ip route add ${b.network} dev lan0 proto dhcp`);
  const sites = {};
  for (const name of ['hq', 'a', 'b'])
    sites[name] = await s.call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: [s.idOf(name)],
      networks: [s.lanOf(name).network],
    });
  await s.call('hq', 'POST', '/v1/sites/connect');
  await applied(s.members);
  await within(
    'the branches are connected',
    async () => (await sourceSeen(lab, a.host, b.address, 'udp')) === a.address,
  );
  const captureAt = async (host: string) => {
    const capture = spawn(host, 'capture', ...lab.host(host).interfaces.map(({ name }) => name));
    await within('the capture runs', async () => capture.output() === 'ready\n');
    return capture;
  };
  const finding = (site: string, code: string) =>
    within(`doctor finds ${code}`, async () =>
      JSON.parse((await s.arctic(site, 'doctor', '--json')).stdout).findings.find((one) => one.code === code),
    );

  const lans = await Promise.all([hq.host, b.host].map(captureAt));
  const forged = a.address.replace(/\d+$/, '66');
  await sh('core', `ip address add ${forged}/32 dev lo`);
  for (const { network } of [hq, b])
    await sh('core', `ip route replace ${network} via ${lab.host('hq').address.ipv4}`);
  const forger = spawn('core', 'send', forged, hq.address, b.address);
  t.match(await finding('hq', 'guard-spoofed-packets'), { severity: 'info', text: `from ${forged} to` });
  t.match(
    await callerOf(s.memberOf('hq'))('GET', '/metrics'),
    /arctic_guard_spoofed_packets_total{interface="wan0"} [1-9]/,
  );
  await forger.stop(0);
  t.strictSame(
    lans.map((one) => one.output()),
    ['ready\n', 'ready\n'],
  );
  const client = spawn(a.host, 'send', a.address, hq.address, b.address);
  await within('the captures see a real client', async () =>
    lans.every((one) => one.output().includes(a.address)),
  );
  await client.stop(0);

  // Every uplink of the lab has a private address, as behind a modem.
  spawn(hq.host, 'send', hq.address, UNBUILT.replace('0/24', '9'));
  const uplink = spawn('b', 'capture', 'wan0');
  await within('the capture runs', async () => uplink.output() === 'ready\n');
  await s.call('hq', 'PUT', `/v1/sites/${sites.b.id}`, { networks: [b.network, UNBUILT] });
  await applied(s.members);
  t.match(await finding('b', 'guard-network-unrouted'), { subject: UNBUILT });
  await sleep(500);
  t.equal(uplink.output(), 'ready\n');
  await sh('b', `ip route add ${UNBUILT} via ${b.address}`);
  await within('with a route, the traffic arrives', async () => lans[1].output().includes('10.77.0.9'));

  // The stream from hq still runs, and has had no answer.
  const lines = ['hq', 'a'].map((name) => spawn(name, 'capture', 'wan0'));
  await within('the captures run', async () => lines.every((one) => one.output() === 'ready\n'));
  spawn(a.host, 'send', a.address, '10.77.0.9');
  await s.call('hq', 'PUT', `/v1/sites/${sites.b.id}`, { remove_networks: [UNBUILT] });
  await applied(s.members);
  for (const host of [hq.host, 'hq'])
    t.match(await sh(host, CONNECT), { stdout: 'ECONNREFUSED\n' }, `${host} is refused at once`);
  await within('the gateway counts the packets', async () => {
    const [{ packets }] = (await s.call('hq', 'GET', '/v1/sites')).blocked_networks;
    return packets > 2;
  });
  t.strictSame(
    lines.map((one) => one.output()),
    ['ready\n', 'ready\n'],
  );
  const router = (await sh('a', 'ip -4 route show default')).stdout.split(' ')[2];
  await sh('a', `ip route add 10.77.0.0/25 via ${router}`);
  await within('a specific route takes it', async () => lines[1].output().includes('10.77.0.9'));
  t.equal(lines[0].output(), 'ready\n');
  await s.call('hq', 'POST', '/v1/sites/release', { networks: [UNBUILT] });
  await within('a release ends the block', async () => lines[0].output().includes('10.77.0.9'));
});
