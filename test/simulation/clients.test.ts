/**
 * A full line is shared between classes, and then between clients, over real KCP associations and the tunnel's shaper under a virtual clock.
 * The bytes that arrive are the witness.
 */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { CLASS_NUMBER } from '../../src/engines/contract.ts';
import { createBuilder } from '../fuzz/relay/build.ts';
import { seeds } from '../seeds.ts';
import { seededRandom } from './virtual-clock.ts';

const [KCP, OTHER_KCP, TUNNEL] = [0, 1, 2];
const FOREVER = 99;
/** As the manual gives them. */
const WEIGHTS = { high: 100, normal: 10, low: 1 };
type Class = keyof typeof WEIGHTS;
const CLASSES = Object.keys(WEIGHTS) as Class[];

/** Seconds count from the start, and the simulator measures from the tenth on. */
interface Flow {
  readonly client: number;
  readonly class: Class;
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
  Array(count).fill({ client, class: 'normal', sender, from, until });
const inClass = (name: Class, flows: readonly Flow[]): Flow[] =>
  flows.map((flow) => ({ ...flow, class: name }));

function judge(name: string, { mbit, rtt, flows }: Scene): void {
  const input = [
    mbit,
    rtt,
    ...flows.flatMap((one) => [one.client, CLASS_NUMBER[one.class], one.sender, one.from, one.until]),
  ];
  const outcome: { keystrokeMs: number; mbit: number[] } = JSON.parse(
    execFileSync(program, { input: input.join(' '), encoding: 'utf8' }),
  );
  const lasting = flows
    .map((flow, at) => ({ ...flow, rate: outcome.mbit[at] ?? 0 }))
    .filter(({ until }) => until === FOREVER);
  const classes = CLASSES.flatMap((name) => {
    const own = lasting.filter((flow) => flow.class === name);
    const clients = [...new Set(own.map(({ client }) => client))].map((one) =>
      own.filter(({ client }) => client === one).map(({ rate }) => rate),
    );
    return own.length === 0 ? [] : [{ weight: WEIGHTS[name], rate: sum(clients.flat()), clients }];
  });
  const weights = sum(classes.map(({ weight }) => weight));
  const ofDue = classes.map(({ weight, rate }) => rate / sum(outcome.mbit) / (weight / weights));
  // The flows of a lower class get too few packets to compare them.
  const clients = classes[0]?.clients ?? [];
  const least = (rates: readonly number[]): number => (Math.min(...rates) * rates.length) / sum(rates);
  const figures = {
    use: sum(outcome.mbit) / mbit,
    bestClass: ofDue[0] ?? 0,
    leastClass: Math.min(...ofDue),
    leastClient: least(clients.map(sum)),
    leastFlow: Math.min(...clients.map(least)),
    keystrokeWaitsMs: outcome.keystrokeMs - rtt / 2,
  };
  const kept =
    figures.use > 0.88 &&
    figures.bestClass > 0.95 &&
    figures.leastClass > 0.7 &&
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
for (const seed of seeds('1-4')) judge(`seed ${seed}`, draw(seed));

const eightClients = (sender: number): Flow[] =>
  [1, 2, 3, 4, 5, 6, 7, 8].flatMap((client) => flowsOf(client, sender, 1));
for (const [many, one] of [
  [KCP, KCP],
  [KCP, OTHER_KCP],
  [TUNNEL, TUNNEL],
  [TUNNEL, KCP],
  [KCP, TUNNEL],
] as const)
  for (const [lower, higher] of [
    ['low', 'normal'],
    ['normal', 'high'],
  ] as const)
    judge(`one ${higher} client at sender ${one} outweighs eight ${lower} ones at sender ${many}`, {
      ...LINE,
      flows: [...inClass(lower, eightClients(many)), ...inClass(higher, flowsOf(9, one, 1, 4))],
    });
judge('the low class gets the line when the others have ended', {
  ...LINE,
  flows: [
    ...inClass('low', [...eightClients(KCP), ...flowsOf(1, TUNNEL, 1)]),
    ...inClass('high', flowsOf(9, OTHER_KCP, 2, 0, 8)),
  ],
});
for (const seed of seeds('1-4')) {
  const { flows, ...line } = draw(seed);
  const classOf = ({ client, sender }: Flow) => CLASSES[(seed + client + sender) % CLASSES.length] as Class;
  judge(`seed ${seed} with classes`, {
    ...line,
    flows: flows.map((flow) => ({ ...flow, class: classOf(flow) })),
  });
}
