/** Replies leave by the interface their client came in by, where no other host knows a way round. */
import t, { type Test } from 'tap';
import type { DesiredInterface } from '../../../projections/desired/contract.ts';
import { createNetworkReconciler } from '../../../src/reconcilers/network.ts';
import { MARK } from '../../../src/rules/state.ts';
import type { Cidr } from '../../../src/vocabulary/brand.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { desiredOf, firewallOf, type Lab, makeLab, serviceId, WORLD } from './lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const NAME = 'svc_1';
const { ipv4, ipv6 } = WORLD;

/** Service 1 has routes to the server's networks, and an interface with these addresses on the WAN. */
async function place(t: Test, lab: Lab, ipv4_cidr: string, ipv6_cidr: string): Promise<void> {
  const { server, kernel } = lab;
  // The gateway of the WAN knows its own networks alone.
  await server.exec('ip', 'route', 'delete', 'default');
  await server.exec('ip', '-6', 'route', 'delete', 'default');
  await lab.startEngine();
  const one: DesiredInterface = {
    service_id: serviceId(1),
    name: NAME,
    mac: '02:00:00:00:00:01',
    mark: (MARK.service | 1) >>> 0,
    ipv4_cidr: ipv4_cidr as Cidr,
    ipv6_cidr: ipv6_cidr as Cidr,
  };
  const reconciler = createNetworkReconciler({ parentInterface: 'wan0' }, { kernel, desired: () => [one] });
  const plan = await reconciler.plan([one], await reconciler.observe());
  await reconciler.apply(plan);
  t.strictSame(plan.problems, []);
  const routes = [ipv4, ipv6].map(({ dests }) => ({ service: 1, source: null, dest: dests }));
  await firewallOf(lab).pass(desiredOf(routes, { 1: NAME }));
}

async function othersAreServed(t: Test, { ask, client, router }: Lab): Promise<void> {
  for (const source of [ipv4.client, '192.168.7.7'])
    t.equal(await ask(client, source, '172.16.0.9'), `service 1 of ${source} to 172.16.0.9`);
  for (const source of [ipv6.client, 'fd55::7'])
    t.equal(await ask(client, source, 'fd77::9'), `service 1 of ${source} to fd77::9`);
  t.equal(await ask(router, '10.1.0.1', '172.16.0.9'), 'service 1 of 10.1.0.1 to 172.16.0.9', 'the host');
  t.equal(await ask(router, 'fd01::1', 'fd77::9'), 'service 1 of fd01::1 to fd77::9', 'the host');
}

t.test('clients of the LAN, with an interface on the WAN', async (t) => {
  const lab = await makeLab(t);
  await place(t, lab, '10.2.0.77/24', 'fd02::77/64');
  await othersAreServed(t, lab);
});

t.test("clients of the LAN, with an address of their network on the WAN's side", async (t) => {
  const lab = await makeLab(t);
  await place(t, lab, '10.1.0.77/24', 'fd01::77/64');
  await othersAreServed(t, lab);
});

t.test('clients behind the gateway of the WAN, where the better default route is by the LAN', async (t) => {
  const lab = await makeLab(t);
  const { router, server } = lab;
  for (const [family, lan, wan] of [
    ['-4', '10.1.0.2', '10.2.0.2'],
    ['-6', 'fd01::2', 'fd02::2'],
  ] as const) {
    await router.exec('ip', family, 'route', 'delete', 'default');
    await router.exec('ip', family, 'route', 'add', 'default', 'via', lan, 'metric', '100');
    await router.exec('ip', family, 'route', 'add', 'default', 'via', wan, 'metric', '200');
  }
  await place(t, lab, '10.2.0.77/24', 'fd02::77/64');
  await server.exec('ip', 'route', 'add', '10.9.0.0/16', 'via', '10.2.0.77');
  await server.exec('ip', '-6', 'route', 'add', 'fd99::/16', 'via', 'fd02::77');
  t.equal(await lab.ask(server, '172.16.0.5', '10.9.0.9'), 'service 1 of 172.16.0.5 to 10.9.0.9');
  t.equal(await lab.ask(server, 'fd77::5', 'fd99::9'), 'service 1 of fd77::5 to fd99::9');
  await othersAreServed(t, lab);
});
