/** When the engine is told to reset connections, and which it has to spare. */
import t from 'tap';
import type { FlowsToReset } from '../../../src/engines/tproxy/contract.ts';
import { createFlowReset } from '../../../src/reconcilers/flow-reset.ts';
import { timeOf } from '../../../src/vocabulary/time/hlc.ts';
import { History, id, peer } from '../projections/history.ts';
import { routesOf } from '../projections/route-tables.ts';
import { serviceId } from './harness.ts';
import { VirtualClock } from './virtual-clock.ts';

const [ENTERS, EXITS] = [serviceId(1), serviceId(2)];
const ALLOWED = routesOf(EXITS, ['10.0.0.0/8']);
const EXIT = {
  serviceId: EXITS,
  name: 'exit',
  mark: 0,
  peerId: peer(1),
  transport: 'tcp',
  fullyTransparent: false,
  limitBitsPerSecond: 0,
  allowed: ALLOWED,
} as const;

function make(skewMs: number | null = 0) {
  const clock = new VirtualClock();
  const resets: FlowsToReset[] = [];
  const warnings: string[] = [];
  const state = { applyFirewall: () => {}, now: 0 };
  const reset = createFlowReset({
    engine: {
      configured: () => ({ entries: [], exits: [EXIT], peers: [] }),
      resetFlows: (flows) => void resets.push(flows),
    },
    clock: {
      now: () => state.now,
      monotonic: () => clock.monotonic(),
      after: (ms, run) => clock.after(ms, run),
    },
    isEntry: (service) => service === ENTERS,
    captured: () => [...routesOf(ENTERS, ['10.1.0.0/16']), ...routesOf(serviceId(3), ['10.3.3.0/24'])],
    skewMs: () => skewMs,
    applied: (name) =>
      new Promise((resolve) => {
        if (name === 'tproxy') resolve();
        else state.applyFirewall = resolve;
      }),
    logger: { warn: (_, text) => void warnings.push(text) },
  });
  function arrives(service: string, dest_cidr: string | null, lateMs = 0): void {
    const history = new History();
    history.add(peer(1), 'route.deleted', id('rte', 1), { service_id: service });
    history.add(peer(1), 'service.flows_reset', service, { between: [{ source_cidr: null, dest_cidr }] });
    state.now = Math.max(...history.events.map(({ hlc }) => timeOf(hlc))) + lateMs;
    reset.follow(history.events);
  }
  async function applyFirewall(): Promise<void> {
    state.applyFirewall();
    await clock.advance(0);
  }
  return { clock, resets, warnings, reset, arrives, applyFirewall };
}

t.test('the entry waits for its firewall, and then spares nothing', async (t) => {
  const { clock, resets, warnings, arrives, applyFirewall } = make();
  arrives(ENTERS, '10.1.0.0/16');
  await clock.advance(60_000);
  t.strictSame(resets, [], 'the client would come back the old way');
  t.strictSame(warnings, ['the firewall has not applied the change yet; connections are reset once it has']);
  await applyFirewall();
  t.equal(resets.length, 1);
  t.match(resets[0], { sparedMs: 0, chosen: [{ dest_length: 16, blocks: [[{ addresses: '0a010000' }]] }] });
});

t.test("a late event spares the entry's younger connections, by the author's clock", async (t) => {
  for (const [skewMs, sparedMs] of [
    [0, 28_000],
    [-20_000, 8_000],
    [-30_000, 0],
    [null, 0],
  ] as const) {
    const { resets, arrives, applyFirewall } = make(skewMs);
    arrives(ENTERS, null, 30_000);
    await applyFirewall();
    t.equal(resets[0]?.sparedMs, sparedMs, `skew ${skewMs}`);
    t.strictSame(resets[0]?.chosen, []);
    if (sparedMs > 0)
      t.match(resets[0]?.allowed, [{ size: 1 }, { size: 0 }], 'if this service has their route');
  }
});

t.test('an exit spares what it allows, and waits for no firewall', async (t) => {
  const { clock, resets, arrives } = make();
  arrives(EXITS, '10.1.0.0/16');
  await clock.advance(0);
  t.equal(resets[0]?.sparedMs, Number.POSITIVE_INFINITY);
  t.equal(resets[0]?.allowed, ALLOWED);
});

t.test('a network that is none chooses nothing', async (t) => {
  const { clock, resets, arrives } = make();
  arrives(EXITS, '10.1.0.0/99');
  await clock.advance(0);
  t.strictSame(resets, []);
});

t.test('a reset that still waits at the stop is carried out then, once', async (t) => {
  const { resets, reset, arrives, applyFirewall } = make();
  arrives(ENTERS, '10.1.0.0/16');
  reset.stop();
  t.equal(resets.length, 1);
  await applyFirewall();
  t.equal(resets.length, 1);
});
