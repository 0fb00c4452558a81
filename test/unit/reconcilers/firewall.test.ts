/** What a moment between two steps of the firewall reconciler looks like from outside. */
import t from 'tap';
import { createProjections } from '../../../projections/runner.ts';
import { KernelError } from '../../../src/kernel/contract.ts';
import { createFirewallReconciler } from '../../../src/reconcilers/firewall.ts';
import { passable } from '../../../src/reconcilers/pass.ts';
import { LOCAL_DELIVERY } from '../../../src/rules/state.ts';
import { createFakeKernel } from '../../fake-kernel/kernel.fake.ts';
import { createOffices } from '../commands/offices.ts';
import { peer } from '../projections/history.ts';
import { held, makeHost } from './fake-host.ts';
import { desiredIn } from './kernel-reconcilers.ts';

const refusal = new KernelError('ENOMEM', 12, 'this request', 'says the kernel');

t.test('a mark never leads nowhere: its routing comes before the rules, and goes after them', async (t) => {
  const { kernel, runner, history, service, append } = await makeHost();
  const standing = async () => ({
    rules: (await kernel.nft.readTable('inet', 'arctic')).table !== undefined,
    routing: (await kernel.rt.rules()).some(({ table }) => table === LOCAL_DELIVERY.table),
  });
  kernel.failNext('nft.replaceTable', refusal, 100);
  await runner.reconcilers.start();
  await runner.clock.advance(10);
  t.same(await standing(), { rules: false, routing: true }, 'while the rules are still to come');
  kernel.failNext('nft.replaceTable', refusal);
  await runner.clock.advance(200_000);
  t.same(await standing(), { rules: true, routing: true });

  history.add(peer(1), 'service.deleted', service, {});
  kernel.failNext('nft.deleteTable', refusal, 100);
  append();
  await runner.clock.advance(10);
  t.same(await standing(), { rules: true, routing: true }, 'while the rules are still there');
  kernel.failNext('nft.deleteTable', refusal);
  await runner.clock.advance(200_000);
  t.same(await standing(), { rules: false, routing: false });
});

t.test('to ask what differs does not make it pass for repaired', async (t) => {
  const { kernel, runner } = await makeHost({ nftOwner: false });
  await runner.reconcilers.start();
  await runner.clock.advance(1_000);
  const before = await held(kernel);
  await kernel.other.nft.deleteTable('inet', 'arctic');
  const reports = await runner.reconcilers.drift();
  t.ok(reports.some(({ differences }) => differences.length > 0));
  runner.notice({ subsystem: 'nftables' });
  await runner.clock.advance(1_000);
  t.equal(await held(kernel), before);
});

t.test('a mapped network is translated before its clients are captured', async (t) => {
  const { log, clock, branch } = createOffices(t);
  const projections = createProjections(
    { localPeer: branch('shop', '192.168.1.0/24=10.201.1.0/24') },
    { log, clock },
  );
  projections.start();
  t.teardown(() => projections.stop());
  const kernel = createFakeKernel({ sysctl: { 'net.ipv4.tcp_fwmark_accept': '0' } });
  await kernel.start();
  const commits = t.capture(kernel.nft, 'replaceTable', kernel.nft.replaceTable);
  const { part } = desiredIn(projections);
  const deps = { kernel, desired: () => part('firewall'), serviceName: String, memory: new Map() };
  const pass = await passable(createFirewallReconciler({ listenPort: () => 1 }, deps)).prepare(
    () => undefined,
  );
  await pass.apply();
  t.strictSame(
    commits.args().map(([{ name }]) => name),
    ['arctic_guard', 'arctic'],
  );
});
