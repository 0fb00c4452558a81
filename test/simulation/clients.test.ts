/**
 * A full line is shared between clients first, over real KCP associations and the tunnel's shaper under a virtual clock.
 * The bytes that arrive are the witness. CLIENT_SEEDS=FIRST,COUNT draws other clients.
 */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { createBuilder } from '../fuzz/relay/build.ts';
import { seededRandom } from './virtual-clock.ts';

const [FIRST = 1, COUNT = 12] = process.env['CLIENT_SEEDS']?.split(',').map(Number) ?? [];
const [KCP, OTHER_KCP, TUNNEL] = [0, 1, 2];
const FOREVER = 99;

/** Seconds count from the start, and the simulator measures from the tenth on. */
interface Flow {
  readonly client: number;
  readonly sender: number;
  readonly from: number;
  readonly until: number;
}
interface Scene {
  readonly mbit: number;
  readonly rtt: number;
  readonly flows: readonly Flow[];
}

t.setTimeout(3_600_000);
const builder = createBuilder();
t.teardown(builder.remove);
const program = builder.overAddon('clients', [
  '../../simulation/clients/simulate.cc',
  ...['gauge', 'repair_plan', 'shaper'].map((name) => `../../../src/native/tunnel/${name}.cc`),
]);

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const flowsOf = (client: number, sender: number, count: number, from = 0, until = FOREVER): Flow[] =>
  Array(count).fill({ client, sender, from, until });

function judge(name: string, { mbit, rtt, flows }: Scene): void {
  const input = [
    mbit,
    rtt,
    ...flows.flatMap(({ client, sender, from, until }) => [client, sender, from, until]),
  ];
  const outcome: { keystrokeMs: number; mbit: number[] } = JSON.parse(
    execFileSync(program, { input: input.join(' '), encoding: 'utf8' }),
  );
  const lasting = flows
    .map((flow, at) => ({ ...flow, rate: outcome.mbit[at] ?? 0 }))
    .filter(({ until }) => until === FOREVER);
  const clients = [...new Set(lasting.map(({ client }) => client))].map((one) =>
    lasting.filter(({ client }) => client === one).map(({ rate }) => rate),
  );
  const least = (rates: readonly number[]): number => (Math.min(...rates) * rates.length) / sum(rates);
  const figures = {
    use: sum(outcome.mbit) / mbit,
    leastClient: least(clients.map(sum)),
    leastFlow: Math.min(...clients.map(least)),
    keystrokeWaitsMs: outcome.keystrokeMs - rtt / 2,
  };
  const kept =
    figures.use > 0.88 &&
    figures.leastClient > 0.9 &&
    figures.leastFlow > 0.75 &&
    figures.keystrokeWaitsMs < 35;
  t.ok(kept, name, { mbit, rtt, figures, clients: clients.map(sum) });
}

/** Up to five clients with up to 32 flows on each sender. Some flows begin late, and some have ended. */
function draw(seed: number): Scene {
  const chance = seededRandom(seed).fraction;
  const upTo = (most: number): number => Math.floor((most + 1) ** chance());
  const anySender = (): number => Math.floor(chance() * 3);
  const flows = Array.from({ length: 1 + upTo(4) }, (_, client) => [
    ...flowsOf(client, anySender(), upTo(32), upTo(4)),
    ...(chance() < 0.5 ? flowsOf(client, anySender(), upTo(32), upTo(4)) : []),
    ...(chance() < 0.3 ? flowsOf(client, TUNNEL, upTo(8), 0, 2 + upTo(5)) : []),
  ]);
  return { mbit: 8 + upTo(24), rtt: 10 + upTo(120), flows: flows.flat() };
}

const LINE = { mbit: 20, rtt: 60 };
for (const [name, many, one] of [
  ['on one association', KCP, KCP],
  ['on two associations', KCP, OTHER_KCP],
  ['in the tunnel', TUNNEL, TUNNEL],
  ['over KCP beside the tunnel', TUNNEL, KCP],
] as const) {
  judge(`one flow gets as much as 32 ${name}`, {
    ...LINE,
    flows: [...flowsOf(1, many, 32), ...flowsOf(2, one, 1, 4)],
  });
}
judge('a client alone gets the line', { ...LINE, flows: [...flowsOf(1, KCP, 32), ...flowsOf(1, TUNNEL, 2)] });
judge('a client gains nothing from three senders', {
  ...LINE,
  flows: [...[KCP, OTHER_KCP, TUNNEL].flatMap((sender) => flowsOf(1, sender, 4)), ...flowsOf(2, KCP, 1)],
});
for (let seed = FIRST; seed < FIRST + COUNT; seed += 1) judge(`seed ${seed}`, draw(seed));
