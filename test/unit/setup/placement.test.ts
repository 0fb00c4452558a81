import t from 'tap';
import { clientStep, guessPlacement } from '../../../cli/setup/placement.ts';
import { matchSnapshot } from '../../snapshot.ts';

const FAR = '10.2.0.0/24';
const LAN = { device: 'eth1', address: '10.1.0.10', cidr: '10.1.0.0/24' };
const LAN6 = { device: 'eth1', address: 'fd01::10', cidr: 'fd01::/64' };
const PUBLIC = { device: 'eth0', address: '198.51.100.7', cidr: '198.51.100.0/24' };
const site = (device: string | undefined, ...networks: (typeof LAN)[]) => ({
  networks,
  ways: [{ network: FAR, address: '10.2.0.254', device, gateway: undefined, bridgePorts: [], loops: false }],
  checksSources: false,
});
const commands = (lines: readonly string[]) => lines.filter((line) => line.startsWith('  '));

t.test('the guess follows the interfaces', async (t) => {
  t.equal(guessPlacement(site('eth0', PUBLIC, LAN)), 'gateway');
  t.equal(guessPlacement(site('eth1', LAN, LAN6)), 'beside');
  t.equal(guessPlacement(site(undefined, LAN)), 'beside');
  t.equal(guessPlacement(site('eth0', PUBLIC)), 'self');
  t.equal(guessPlacement(site('eth0')), 'self');
});

t.test('the step names the address that clients reach, in the family of each network', async (t) => {
  const destinations = [FAR, 'fd02::/64'];
  t.same(commands(clientStep(site('eth0', PUBLIC, LAN, LAN6), 'beside', { destinations })), [
    '  ip route add 10.2.0.0/24 via 10.1.0.10',
    '  ip route add fd02::/64 via fd01::10',
  ]);
  t.match(
    clientStep(site('eth1', LAN), 'beside', { destinations }).join(' '),
    /next hop for fd02::\/64, because this host has no LAN address/,
  );
  t.same(commands(clientStep(site('eth1', LAN), 'self', { destinations })), []);
});

t.test("a second uplink is not the clients' network", async (t) => {
  const modem = { device: 'lte0', address: '192.168.8.2', cidr: '192.168.8.0/24' };
  const gateway = { ...site('eth0', PUBLIC, modem, LAN), defaultDevices: ['eth0', 'lte0'] };
  const beside = { ...site('eth1', modem, LAN), defaultDevices: ['eth1', 'lte0'] };
  t.same([gateway, beside].map(guessPlacement), ['gateway', 'beside']);
  t.match(clientStep(gateway, 'gateway', { destinations: [FAR] })[0], '"via 10.1.0.10"');
  t.match(commands(clientStep(beside, 'beside', { destinations: [FAR] })), [/via 10.1.0.10$/]);
});

t.test('the step leaves half of the screen to the verdict', async (t) => {
  const destinations = Array.from({ length: 30 }, (_, at) => `fd02:1111:2222:${at + 1000}::/64`);
  for (const placement of ['gateway', 'beside', 'self'] as const) {
    const lines = clientStep(site('eth1', LAN, LAN6), placement, { destinations: [FAR, ...destinations] });
    t.ok(lines.length <= 12 && lines.every((line) => line.length <= 80), lines.join('\n'));
  }
});

t.test('the step of each placement', async (t) => {
  const steps = (['gateway', 'beside', 'self'] as const).map((placement) =>
    [`[${placement}]`, ...clientStep(site('eth0', PUBLIC, LAN), placement, { destinations: [FAR] }), ''].join(
      '\n',
    ),
  );
  matchSnapshot(t, 'setup/client-steps', steps.join('\n'));
});

t.test("the router's route names the cases that need more", async (t) => {
  const step = (remote) =>
    clientStep(site('eth1', LAN), 'beside', { destinations: [FAR], ...remote }).join(' ');
  t.notMatch(step({ onFailure: 'reject', dialed: ['198.51.100.9'] }), /host route|policy route/);
  t.match(step({ onFailure: 'reject', dialed: ['10.2.0.10'] }), 'host route to the peer 10.2.0.10');
  t.match(step({ onFailure: 'direct' }), 'policy route');
});
