import t from 'tap';
import type { DesiredTproxy, DesiredTproxyService } from '../../../projections/desired/contract.ts';
import type { TproxyConfig } from '../../../src/engines/tproxy/contract.ts';
import { createTproxyReconciler } from '../../../src/reconcilers/tproxy.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { exactly } from '../../patterns.ts';
import { routesOf } from '../projections/route-tables.ts';
import { serviceId } from './harness.ts';

const peer = (n: number): PeerId => `peer_${String(n).padStart(26, '0')}` as PeerId;
const service = (n: number, settings: Partial<DesiredTproxyService> = {}): DesiredTproxyService => ({
  service_id: serviceId(n),
  name: `s${n}`,
  mark: 0x4100_0000 + n,
  peer_id: peer(n),
  transport_type: 'tcp',
  fully_transparent: false,
  bandwidth_limit_mbps: 0,
  ...settings,
});

function setup(
  desired: Omit<DesiredTproxy, 'routes'>,
  awaitFirewall = async () => {},
  awaitTunnel = async () => {},
) {
  let config: TproxyConfig = { entries: [], exits: [], peers: [] };
  const hosts = new Map([
    [peer(1), '10.0.0.1'],
    [peer(2), '10.0.0.2'],
  ]);
  const routes = new Map([[serviceId(2), routesOf(serviceId(2), ['10.0.0.0/8'])]]);
  const state = { desired, hub: undefined };
  const reconciler = createTproxyReconciler({
    engine: {
      configure: (next) => {
        config = next;
      },
      configured: () => config,
    },
    desired: () => ({ ...state.desired, routes }),
    hub: () => state.hub,
    awaitFirewall,
    awaitTunnel,
    endpointOf: (id) => {
      const host = hosts.get(id);
      return host === undefined ? undefined : { host, port: 61_000 };
    },
  });
  const pass = async () => {
    const plan = await reconciler.plan(reconciler.desired(), await reconciler.observe());
    await reconciler.apply(plan);
    return plan;
  };
  return { reconciler, state, hosts, pass, configured: () => config };
}

t.test('tells the engine its entries, its exits and where the peers are', async (t) => {
  const { pass, configured } = setup({
    entries: [service(1, { bandwidth_limit_mbps: 2.5 })],
    exits: [service(2, { transport_type: 'kcp' })],
  });
  t.match(
    (await pass()).differences,
    exactly([
      {
        item: `entry ${serviceId(1)}`,
        desired: /s1 with .* over tcp, mark 0x41000001, limit 2500000 bit\/s/,
      },
      { item: `exit ${serviceId(2)}`, desired: /1 destinations/ },
      { item: `peer ${peer(1)}`, desired: '10.0.0.1:61000' },
      { item: `peer ${peer(2)}`, desired: '10.0.0.2:61000' },
    ]),
  );
  t.match(configured(), {
    entries: [{ serviceId: serviceId(1), limitBitsPerSecond: 2_500_000 }],
    exits: [
      {
        transport: 'kcp',
        allowed: [{ source_length: null, dest_length: 8, blocks: [[{ addresses: '0a000000' }]] }],
      },
    ],
  });
  t.strictSame((await pass()).differences, []);
});

t.test('a peer that moves is a change of what is desired', async (t) => {
  const { pass, hosts, reconciler, configured } = setup({ entries: [service(1)], exits: [] });
  await pass();
  const digest = reconciler.digest('');
  hosts.set(peer(1), '10.9.9.9');
  t.not(reconciler.digest(''), digest);
  t.match(
    (await pass()).differences,
    exactly([{ item: `peer ${peer(1)}`, desired: '10.9.9.9:61000', observed: '10.0.0.1:61000' }]),
  );
  t.equal(configured().peers[0]?.host, '10.9.9.9');
});

t.test('a service whose peer has no known address is a problem of that service', async (t) => {
  const { pass } = setup({ entries: [service(1), service(3)], exits: [] });
  t.match((await pass()).problems, exactly([{ service_id: serviceId(3), reason: /not known/ }]));
});

t.test('services that go are told too, and a stop takes everything away', async (t) => {
  const { pass, state, configured, reconciler } = setup({ entries: [service(1), service(2)], exits: [] });
  await pass();
  state.desired = { entries: [service(2)], exits: [] };
  t.match(
    (await pass()).differences,
    exactly([
      { item: `entry ${serviceId(1)}`, desired: null },
      { item: `peer ${peer(1)}`, desired: null },
    ]),
  );
  await reconciler.cleanup('shutdown');
  t.equal(configured().entries.length, 1, 'a stopping engine keeps its flows');
  await reconciler.cleanup('all');
  t.strictSame(configured(), { entries: [], exits: [], peers: [] });
});

t.test('a transparent exit dials only once the firewall has its rules', async (t) => {
  const meanwhile: unknown[] = [];
  const { pass, state, configured } = setup({ entries: [], exits: [service(2)] }, async () => {
    meanwhile.push(configured().exits[0]?.allowed);
  });
  await pass();
  state.desired = { entries: [], exits: [service(2, { fully_transparent: true })] };
  await pass();
  t.equal(configured().exits[0]?.allowed.length, 1);
  await pass();
  t.strictSame(meanwhile, [[]], 'it has waited once, and has allowed nothing meanwhile');
});

t.test(
  "with forward rules, a changed exit holds new connections until the tunnel's rules stand",
  async (t) => {
    const during: unknown[] = [];
    const exits = [service(2, { filtered: true })];
    const { pass, state, configured } = setup({ entries: [], exits }, undefined, async () => {
      during.push(configured().settling);
    });
    await pass();
    t.same([during, configured().settling], [[true], undefined]);
    state.desired = { entries: [service(1)], exits };
    await pass();
    t.same(during, [true], 'a new entry holds none');
  },
);

t.test('a hub dials past a service only once the firewall counts those dials', async (t) => {
  const seen: unknown[] = [];
  const { pass, state, configured } = setup({ entries: [service(1)], exits: [] }, async () => {
    seen.push(configured().hub?.digest);
  });
  for (const [digest, ids] of Object.entries({ carried: [], bypassed: [serviceId(1)], again: [] })) {
    state.hub = { digest, bypassed: new Set(ids) };
    await pass();
  }
  t.strictSame(seen, ['carried']);
});
