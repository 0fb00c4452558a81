/** Faults of exits that cause no switch, and the check for keepalived. */
import t from 'tap';
import { TUNNEL_LINKS } from '../scenes/closed-ports.ts';
import { sourceSeen } from '../scenes/source-echo.ts';
import { createSites, within } from './site.ts';

/** Connects to each ADDRESS:PORT at once, and prints the errors. */
const DIAL = `
import errno, socket, sys, threading
def dial(target):
    host, port = target.split(':')
    try: socket.create_connection((host, int(port)), 20).recv(1)
    except OSError as error: print(errno.errorcode.get(error.errno))
for target in sys.argv[1:]: threading.Thread(target=dial, args=(target,)).start()`;

t.test('failover has no blind spot', { timeout: 400_000 }, async (t) => {
  const sites = await createSites(t, { entry: 'cgnat', exit: 'public', spare: 'public' });
  const { lab, call, arctic } = sites;
  const condition = async (site: string, wanted: string) =>
    (await call(site, 'GET', '/v1/cluster/status')).conditions.find(
      ({ code }: { code: string }) => code === wanted,
    )?.text;
  const block = (site: string, match: string) =>
    lab.exec(site, [
      'nft',
      `table inet block { chain in { type filter hook input priority 0; ${match} drop; }; }`,
    ]);
  const unblock = (site: string) => lab.exec(site, ['nft', 'delete table inet block']);
  const dial = async (targets: readonly string[]) =>
    (await lab.exec('client', ['python3', '-S', '-c', DIAL, ...targets])).stdout;
  const ready = async (query: string) =>
    (await sites.memberOf('entry').agent.request('GET', `/readyz${query}`)).status;

  await within('entry knows spare', () => call('entry', 'GET', `/v1/peers/${sites.idOf('spare')}`));
  await sites.addService('entry', 'exit', { fallback_peer_ids: [sites.idOf('spare')] });
  await sites.carries('entry', 'exit', 'tcp');

  await t.test('a scan and a closed port are no fault', async (t) => {
    t.match(await dial(Array.from({ length: 12 }, (_, at) => `10.91.3.${100 + at}:7000`)), /EHOSTUNREACH/);
    t.equal(await condition('entry', 'service-dials-fail'), undefined);
    await lab.exec('server', [
      'nft',
      'table inet closed { chain in { type filter hook input priority 0; tcp dport 22 reject with icmp host-prohibited; }; }',
    ]);
    for (let round = 0; round < 4; round += 1) await dial(['10.91.3.2:22']);
    t.equal(await condition('entry', 'service-dials-fail'), undefined);
  });

  await t.test('an exit without its LAN is named at both ends, until a dial succeeds', async (t) => {
    await lab.setInterface('server', 'eth0', 'down');
    await lab.exec('exit', ['ip', 'neighbour', 'flush', 'dev', 'lan0']);
    await dial(Array(3).fill('10.91.3.2:7000'));
    for (const site of ['entry', 'exit'])
      t.match(await within(site, () => condition(site, 'service-dials-fail')), /10\.91\.3\.2 port 7000/);
    await lab.setInterface('server', 'eth0', 'up');
    await sites.carries('entry', 'exit', 'tcp');
    t.equal(await condition('entry', 'service-dials-fail'), undefined);
  });

  await t.test('a standby that cannot carry is named', async (t) => {
    await within('the standby is well', async () => !(await condition('entry', 'service-standby-down')));
    await block('spare', `${TUNNEL_LINKS} drop; udp dport 51840`);
    t.match(
      await within('its tunnel', () => condition('entry', 'service-standby-down')),
      /spare: UDP port 51840/,
    );
    t.match((await arctic('entry', 'doctor')).stdout, /\[service-standby-down\]/);
    t.equal(await ready('?exits=true'), 200);
    await unblock('spare');
    await t.resolves(within('it is back', async () => !(await condition('entry', 'service-standby-down'))));
  });

  await t.test('readyz tells of lost exits when asked to', async (t) => {
    for (const site of ['exit', 'spare']) await block(site, 'iifname wan0');
    await lab.exec('entry', ['ss', '-K', 'dport', '61000']);
    await within('the check fails', async () => (await ready('?exits=true')) === 503);
    t.equal(await ready(''), 200);
    t.match(await arctic('entry', 'health', '--exits'), { code: 1, stdout: /exits: +failed/ });
    t.equal((await arctic('entry', 'health', '--readyz')).code, 0);
    await unblock('spare');
    await t.resolves(within('one exit is enough', async () => (await ready('?exits=true')) === 200));
  });
});

t.test('doctor names a prefix mapping that carried TCP misses', { timeout: 200_000 }, async (t) => {
  const sites = await createSites(t, { entry: 'public', exit: 'public' });
  const { lab } = sites;
  const path = await sites.addService('entry', 'exit');
  await sites.call('entry', 'POST', `${path}/routes`, {
    routes: [{ priority: 1, dest_cidr: '10.203.0.0/16' }],
  });
  await sites.carries('entry', 'exit', 'tcp');
  const map = (hook: string) =>
    lab.exec('exit', [
      'nft',
      `table ip site { chain ${hook} { type nat hook ${hook} priority -100; ip daddr 10.203.7.0/24 dnat prefix to 10.91.3.0/24; }; }`,
    ]);
  const doctor = async () => (await sites.arctic('exit', 'doctor', '--json')).stdout;
  await map('prerouting');
  t.match(
    await doctor(),
    /to 10\.203\.0\.0\/16 misses the destination NAT of rule 1 in the chain prerouting/,
  );
  await map('output');
  t.notMatch(await doctor(), /host-translation-missed/);
  await t.resolves(within('the remedy works', () => sourceSeen(lab, 'client', '10.203.7.2', 'tcp')));
});
