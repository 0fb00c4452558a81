/** Kernel and engines follow the routes change by change. */
import { deepStrictEqual } from 'node:assert/strict';
import t from 'tap';
import { changedRules } from '../../../src/engines/tproxy/native-commands.ts';
import { KernelError } from '../../../src/kernel/contract.ts';
import { countOf } from '../../../src/reconcilers/journal.ts';
import fc from '../../properties.ts';
import { History, id, peer } from '../projections/history.ts';
import { routeHistories } from '../projections/route-histories.ts';
import { makeHost, NETWORKS, policiesOf } from './following-host.ts';
import { makeRunner } from './harness.ts';

t.test('change by change gives the same tables and policies as a start', async (t) => {
  await fc.assert(
    fc.asyncProperty(routeHistories, async (batches) => {
      const [live, fresh] = [await makeHost(), await makeHost()];
      const networksAt = (index: number) => NETWORKS[(index >> 2) % NETWORKS.length];
      for (const [index, events] of batches.entries()) {
        const before = live.digests().join();
        const differences = await live.follow(events, networksAt(index));
        // A difference under the same digest would be reported as drift.
        if (index > 0 && live.digests().join() === before) deepStrictEqual(differences.flat(), []);
      }
      await fresh.follow(batches.flat(), networksAt(batches.length - 1));
      deepStrictEqual(await live.state(), await fresh.state());
    }),
    { numRuns: 25 },
  );
  t.pass();
});

t.test('a route that changes and returns during one pass is no drift', async (t) => {
  const { kernel, log, firewall, follow, digests } = await makeHost();
  const history = new History();
  for (const n of [1, 2]) history.member(n);
  history.service(peer(1), 0, peer(1), peer(2));
  history.route(peer(1), 1, id('svc', 0), null, '20.0.1.0/24');
  await follow(history.events);
  const run = makeRunner([
    { passable: firewall, digest: () => digests()[0] ?? '', wakesOn: ['firewall'], watches: [] },
  ]);
  await run.reconcilers.start();
  await run.reconcilers.sync();
  function moveTo(dest_cidr: string): void {
    history.add(peer(1), 'route.updated', id('rte', 1), { service_id: id('svc', 0), dest_cidr });
    log.append(history.events.slice(-1));
    run.changed('firewall');
  }
  const { compareTable } = kernel.nft;
  kernel.nft.compareTable = (...given) => {
    kernel.nft.compareTable = compareTable;
    moveTo('20.0.1.0/24');
    return compareTable(...given);
  };
  const pass = run.reconcilers.sync();
  moveTo('20.0.2.0/24');
  await pass;
  await run.reconcilers.stop();
  t.strictSame(
    run.recorded.filter(({ type }) => type === 'drift.found'),
    [],
  );
});

/** A few rules have the ranges of all routes. */
const withoutShortcuts = (differences) =>
  differences.filter(({ item }) => !/shortcut: .*no route/.test(item));

t.test('one route among many costs the work of one', async (t) => {
  const { kernel, engines, follow } = await makeHost();
  const history = new History();
  for (const n of [1, 2, 3]) history.member(n);
  const network = (n: number): string => `20.${n >> 8}.${n & 255}.0/24`;
  for (let n = 0; n < 60; n += 1)
    history.service(peer(1), n, peer(1 + (n % 2)), peer(2 - (n % 2)), { on_failure: 'reject' });
  for (let n = 0; n < 6_000; n += 1) history.route(peer(1), n, id('svc', n % 60), null, network(n));
  await follow(history.events);

  t.ok(policiesOf(engines.tunnel).length > 6_000 * 8);
  const wholeTables = () => [kernel.calls.get('nft.compareTable'), kernel.calls.get('nft.replaceTable')];
  const before = wholeTables();

  for (const [side, n] of [
    ['entry', 0],
    ['exit', 1],
  ] as const) {
    const [route, service_id] = [id('rte', 9_000 + n), id('svc', n)];
    history.route(peer(1), 9_000 + n, service_id, null, network(9_000));
    history.add(peer(1), 'route.updated', route, { service_id, dest_cidr: network(9_001) });
    history.add(peer(1), 'route.deleted', route, { service_id });
    for (const event of history.events.slice(-3)) {
      const { relay, tunnel } = engines;
      const elements = event.type === 'route.updated' ? 2 : 1;
      t.strictSame(
        (await follow([event])).map(withoutShortcuts).map(countOf),
        side === 'entry' ? [2 * elements, 0, 1 + elements] : [elements, 1, 1 + elements],
        `${event.type} at the ${side}`,
      );
      t.ok(policiesOf(engines.tunnel, tunnel).length < 2_500, 'the tunnel gets one block');
      const changed = changedRules(relay.exits, engines.relay.exits);
      const bytes = Buffer.concat(
        changed.flatMap(({ rules }) => rules.flatMap(({ keys, choices }) => [keys, choices])),
      );
      t.ok(changed.length <= 1 && bytes.length < 450, 'the relay gets one service at most');
    }
  }

  history.service(peer(1), 70, peer(1), peer(2));
  await follow(history.events.slice(-1));
  t.strictSame(wholeTables(), before, 'no table was read or replaced');

  for (let n = 0; n < 24; n += 2) history.add(peer(1), 'service.deleted', id('svc', n), {});
  const [firewall = []] = await follow(history.events.slice(-12));
  t.equal(firewall.length, 2 * 1_001, 'two tables name 1,000 differences each');
  t.equal(countOf(withoutShortcuts(firewall)), 2 * 1_200 + 2 * 12, 'and count the others');
});

for (const operation of ['sysctl.write', 'rt.addRule', 'nft.replaceTable'] as const)
  t.test(`the guard is written although ${operation} fails for the capture`, async (t) => {
    const { kernel, log, firewall } = await makeHost();
    const history = new History();
    for (const n of [1, 2]) history.member(n);
    history.service(peer(1), 1, peer(1), peer(2), { on_failure: 'reject' });
    history.route(peer(1), 1, id('svc', 1), null, '20.0.0.0/24');
    log.append(history.events);
    const pass = async () => (await firewall.prepare(() => undefined, 'change')).apply();
    const tables = async () => (await kernel.nft.listTables()).map(({ name }) => name).sort();

    kernel.failNext(operation, new KernelError('EPERM', 1, operation, 'refused'));
    await t.rejects(pass(), /refused/);
    t.strictSame(await tables(), ['arctic_guard']);
    await pass();
    t.strictSame(await tables(), ['arctic', 'arctic_guard']);
  });
