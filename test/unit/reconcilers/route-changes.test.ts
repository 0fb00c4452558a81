/** Kernel and engines follow the routes change by change. */
import { deepStrictEqual } from 'node:assert/strict';
import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import { atOnce } from '../../../events/slices.ts';
import type { LocalNetwork } from '../../../projections/desired/local-networks.ts';
import { createProjections } from '../../../projections/runner.ts';
import { observed } from '../../../src/desired-state/observed.ts';
import type { TunnelConfig, TunnelDevice, TunnelEngine } from '../../../src/engines/iptun/contract.ts';
import { setUpDevice } from '../../../src/engines/iptun/device.ts';
import { encodePolicy } from '../../../src/engines/iptun/snapshot.ts';
import type { TproxyConfig } from '../../../src/engines/tproxy/contract.ts';
import { changedRules } from '../../../src/engines/tproxy/native-commands.ts';
import { KernelError } from '../../../src/kernel/contract.ts';
import { createFirewallReconciler } from '../../../src/reconcilers/firewall.ts';
import { createIptunReconciler } from '../../../src/reconcilers/iptun.ts';
import { countOf } from '../../../src/reconcilers/journal.ts';
import { passable } from '../../../src/reconcilers/pass.ts';
import { createTproxyReconciler } from '../../../src/reconcilers/tproxy.ts';
import { createFakeKernel } from '../../fake-kernel/kernel.fake.ts';
import fc from '../../properties.ts';
import { History, id, peer } from '../projections/history.ts';
import { MemoryLog } from '../projections/memory-log.ts';
import { routeHistories } from '../projections/route-histories.ts';
import { makeRunner } from './harness.ts';
import { desiredIn } from './kernel-reconcilers.ts';
import { VirtualClock } from './virtual-clock.ts';

const lan = (cidr: string): LocalNetwork => ({ interface: 'lan0', address: '', cidr, leads_to: [peer(3)] });
const NETWORKS = [[lan('10.2.2.0/24')], [lan('10.2.2.0/24'), lan('10.3.0.0/16'), lan('fd02::/64')], []];

/** The fake kernel keeps each element as it was given. */
const withoutRoute = (key: string, value: unknown) => (key === 'route' ? undefined : value);

const policiesOf = ({ peers }: TunnelConfig, before?: TunnelConfig): Buffer =>
  Buffer.concat(
    peers.map(({ policy }, at) =>
      atOnce(encodePolicy(policy, before?.peers[at]?.policy, (service) => Number(service.slice(-3)))),
    ),
  );

/** Peer 1, with a fake kernel and with engines that only keep their configuration. */
async function makeHost() {
  const kernel = createFakeKernel({ sysctl: { 'net.ipv4.tcp_fwmark_accept': '0' } });
  await kernel.start();
  const log = new MemoryLog();
  const projections = createProjections({ localPeer: peer(1) }, { log, clock: new VirtualClock() });
  projections.start();
  const networks = observed<readonly LocalNetwork[]>([]);
  const { part, digest, catchUp } = desiredIn(projections, networks);
  const engines = {
    relay: { entries: [], exits: [], peers: [] } as TproxyConfig,
    tunnel: { peers: [] } as TunnelConfig,
  };
  const devices = new Map<string, TunnelDevice>();
  const tunnel = {
    async configure(config: TunnelConfig) {
      engines.tunnel = config;
      for (const { peerId, device } of config.peers) {
        const link = devices.get(peerId) ?? kernel.addDevice({ name: device });
        devices.set(peerId, link);
        await setUpDevice(kernel.rt, link.index, { peerId, mtu: link.mtu });
      }
      return new Map();
    },
    configured: () => engines.tunnel,
    devices: () => devices,
    noteOpener: () => {},
    stats: () => ({ port: 1, peers: [], refused: { foreign: 0, unknown: 0, forged: 0 } }),
  } satisfies Partial<TunnelEngine>;
  const relay = {
    configure(config: TproxyConfig) {
      engines.relay = config;
    },
    configured: () => engines.relay,
  };
  const deps = {
    kernel,
    memory: new Map<string, string>(),
    pause: async () => undefined,
    endpointOf: () => ({ host: '192.0.2.1', port: 1 }),
    serviceName: String,
  };
  const parts = () => ({ iptun: part('iptun'), firewall: part('firewall'), tproxy: part('tproxy') });
  const reconcilers = [
    passable(
      createFirewallReconciler({ listenPort: () => 1 }, { ...deps, desired: () => part('firewall') }),
      catchUp,
    ),
    passable(createTproxyReconciler({ ...deps, engine: relay, desired: () => part('tproxy') }), catchUp),
    passable(
      createIptunReconciler({ ...deps, clock: new VirtualClock(), engine: tunnel, desired: parts }),
      catchUp,
    ),
  ] as const;
  const digests = () => [digest('firewall'), digest('tproxy'), digest('iptun')];
  return {
    kernel,
    log,
    firewall: reconcilers[0],
    engines,
    digests,
    /** Returns the differences that each reconciler found. */
    follow(events: readonly AnyEvent[], local = NETWORKS[0] ?? []) {
      log.append(events);
      networks.set(local);
      return Promise.all(
        reconcilers.map(async ({ prepare }) => {
          const { differences, apply } = await prepare(() => undefined, 'change');
          if (differences.length > 0) await apply();
          return differences;
        }),
      );
    },
    state: async () => ({
      digests: digests(),
      tables: await Promise.all(
        ['arctic', 'arctic_guard', 'arctic_iptun'].map(async (name) =>
          JSON.stringify((await kernel.nft.readTable('inet', name)).table, withoutRoute),
        ),
      ),
      rules: changedRules([], engines.relay.exits),
      policies: policiesOf(engines.tunnel),
    }),
  };
}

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
