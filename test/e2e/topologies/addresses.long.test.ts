/** Where peers behind NAT are dialed. The entries cannot be called back, so traffic proves the address and the ports. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { createSites, within } from './site.ts';

const LIMIT = { timeout: 400_000 };
const FAST = { env: { HEARTBEAT_SECONDS: '1' } };

t.test('a host behind 1:1 NAT adopts its outside address', LIMIT, async (t) => {
  const sites = await createSites(
    t,
    { hub: 'public', cloud: 'one-to-one', neighbour: { forwards: {}, beside: 'cloud' }, mobile: 'cgnat' },
    FAST,
  );
  const { call, idOf, nat, lab } = sites;
  const seen = (by: string, site: string) => call(by, 'GET', `/v1/peers/${idOf(site)}`);
  const inside = (site: string) => sites.memberOf(site).agent.address;
  const adoptions = async () => (await call('hub', 'GET', '/v1/events?type=peer.address_adopted')).events;
  const hasAddress = (address: string | undefined) =>
    within(`cloud is at ${address}`, async () => (await seen('mobile', 'cloud')).address === address);

  await hasAddress(nat.apiAddressOf('cloud'));
  await lab.exec('neighbour', [
    'nft',
    'table inet closed { chain in { type filter hook input priority 0; tcp dport 61000 drop; }; }',
  ]);
  for (const entry of ['mobile', 'neighbour']) {
    await sites.addService(entry, 'cloud');
    for (const protocol of ['tcp', 'udp'] as const) await sites.carries(entry, 'cloud', protocol);
  }
  t.equal((await seen('mobile', 'cloud')).dialed_at.host, nat.addressOf('cloud'));
  t.equal((await seen('neighbour', 'cloud')).dialed_at.host, lab.host('cloud').address.ipv4);
  t.match((await sites.arctic('hub', 'peers', 'get', 'cloud')).stdout, /Behind NAT:? +10\.91\.21\.1:8080/);
  t.match((await sites.arctic('hub', 'history', 'cloud')).stdout, /is reached at\s+203\.0\.113\.11:8080/);

  await lab.restartAgent('neighbour');
  await t.resolves(
    sites.carries('neighbour', 'cloud', 'tcp'),
    'the neighbour finds the private address again',
  );
  t.equal((await adoptions()).length, 1, 'no host behind carrier-grade NAT adopts an address');

  await nat.setLines({ cloud: 'public', neighbour: 'public' });
  await t.resolves(hasAddress(inside('cloud')), 'without the NAT it returns to its own');
  await nat.setLines({ cloud: 'one-to-one' });
  await hasAddress(nat.apiAddressOf('cloud'));

  await call('hub', 'PUT', `/v1/peers/${idOf('cloud')}`, { address: inside('cloud') });
  await lab.restartAgent('cloud');
  // The neighbour moves later than cloud would, on the same evidence.
  await nat.setLines({ neighbour: 'one-to-one' });
  await within('the neighbour adopts', async () => (await seen('hub', 'neighbour')).inside_address !== null);
  t.equal((await seen('hub', 'cloud')).address, inside('cloud'), "an operator's address stays");
});

t.test('ports differ between hosts', LIMIT, async (t) => {
  const own = { TPROXY_PORT: '62000', TUNNEL_PORT: '52840' };
  const sites = await createSites(
    t,
    { entry: 'cgnat', exit: 'public' },
    { ...FAST, envOf: async ({ name }) => (name === 'exit' ? own : {}) },
  );
  const { lab, call, nat } = sites;
  const path = `/v1/peers/${sites.idOf('exit')}`;
  const isCarried = async (when: string, ports: object) => {
    await within(when, async () => {
      const { host: _, ip: _ip, ...dialed } = (await call('entry', 'GET', path)).dialed_at;
      return JSON.stringify(dialed) === JSON.stringify(ports);
    });
    for (const protocol of ['tcp', 'udp'] as const)
      await t.resolves(sites.carries('entry', 'exit', protocol), when);
  };
  await sites.addService('entry', 'exit');
  await isCarried('its own settings', { tproxy_port: 62_000, tunnel_port: 52_840 });
  t.same((await call('entry', 'GET', path)).closed_ports, []);

  await nat.setLines({ exit: { forwards: { 8080: 8080, 62000: 443, 52840: 4500 } } });
  const flags = `--address ${nat.apiAddressOf('exit')} --tproxy-port 443 --tunnel-port 4500`.split(' ');
  t.match(
    (await sites.arctic('entry', 'peers', 'update', 'exit', ...flags)).stdout,
    /carriers 443, tunnel 4500/,
  );
  await within('the exit learns of it', async () => (await call('exit', 'GET', path)).tproxy_port === 443);
  await lab.restartAgent('exit');
  await isCarried("an operator's ports, after a restart", { tproxy_port: 443, tunnel_port: 4_500 });
  t.match((await sites.arctic('entry', 'history', 'exit')).stdout, /tproxy port.*62000.*443/);
  t.not((await sites.arctic('entry', 'peers', 'update', 'exit', '--tproxy-port', '0')).code, 0);

  const file = join(lab.directory, 'cluster.yaml');
  const { stdout } = await sites.arctic('entry', 'compose', 'export');
  const changes = async (text: string) => {
    writeFileSync(file, text);
    return JSON.parse((await sites.arctic('entry', 'compose', 'diff', file, '--json')).stdout).changes;
  };
  t.match(stdout, /tproxy_port: 443\n +tunnel_port: 4500/);
  t.same(await changes(stdout), []);
  t.same(await changes(stdout.replace(/ +t\w+_port: \d+\n/g, '')), [], 'a file without ports leaves them');
  t.match(await changes(stdout.replace(': 443', ': 8443')), [{ fields: [{ before: 443, after: 8_443 }] }]);
  const applied = await sites.arctic('entry', 'compose', 'apply', file, '--yes');
  t.equal(applied.code, 0, applied.stderr);
  await nat.setLines({ exit: { forwards: { 8080: 8080, 62000: 8443, 52840: 4500 } } });
  await isCarried('cluster.yaml', { tproxy_port: 8_443, tunnel_port: 4_500 });

  await nat.setLines({ exit: 'one-to-one' });
  await lab.agents.findLast(({ host }) => host.name === 'exit')?.stop();
  await lab.startAgent('exit', { env: { ...FAST.env, ADVERTISE_ADDRESS: '' } });
  await isCarried('changed settings', { tproxy_port: 61_000, tunnel_port: 51_840 });
});

t.test('the tunnel to a dial-out exit outlives the state of its NAT', LIMIT, async (t) => {
  const sites = await createSites(t, { entry: 'public', exit: 'cgnat' });
  const events = async (type: string) => (await sites.call('entry', 'GET', `/v1/events?type=${type}`)).events;
  await sites.nat.setTimeouts(8, 60);
  await sites.addService('entry', 'exit');
  await sites.carries('entry', 'exit', 'udp');
  const before = await events('tunnel.passed_by');
  for (let round = 0; round < 4; round += 1) {
    await sites.nat.flush('exit');
    await sites.carries('entry', 'exit', 'udp');
  }
  t.same(await events('tunnel.passed_by'), before, 'the entry never gives the tunnel up');
});
