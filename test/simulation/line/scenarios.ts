/** Runs the simulator of a line (simulate.cc) over the relay as it is built, and draws lines for it at random. */
import { execFileSync } from 'node:child_process';
import { createBuilder } from '../../fuzz/relay/build.ts';
import { seededRandom } from '../virtual-clock.ts';

/** Rates are Mbit/s, times of the line ms, times of the run seconds, loss percent, and the bucket of `police` kB. */
export type Scenario = { readonly down: number; readonly rtt: number } & Readonly<
  Record<string, number | string>
>;

export interface Outcome {
  /** Payload of each agent, and of the cubic flows together. */
  readonly rates: readonly number[];
  readonly others: number;
  /** Of the first agent: payload in the other direction, and all that it has put on the line. */
  readonly back: number;
  readonly sent: number;
  readonly capacity: number;
  /** An association has given up. The relay would dial again, which the simulator does not. */
  readonly dead: boolean;
  /** Round trips: the 95th percentile and the median of a call, and the median of a terminal. */
  readonly call: number;
  readonly callMedian: number;
  readonly callLoss: number;
  readonly terminal: number;
  /** On the line in both directions, for each of the terminal's messages of 64 bytes and its echo. */
  readonly bytesPerExchange: number;
  readonly model: { readonly rate: number; readonly rtt: number; readonly loss: number };
}

export const words = (scenario: Scenario): string =>
  Object.entries(scenario)
    .map(([name, value]) => `${name}=${typeof value === 'number' ? Number(value.toPrecision(4)) : value}`)
    .join(' ');

export function parse(text: string): Scenario {
  const pairs = text.split(' ').map((word) => word.split('='));
  return Object.fromEntries(
    pairs.map(([name, value]) => [name, Number.isNaN(Number(value)) ? value : Number(value)]),
  );
}

export interface Simulator {
  run(scenario: Scenario): Outcome;
  remove(): void;
}

/** `model`: a file in place of model.cc. */
export function createSimulator(builder = createBuilder(), model?: string): Simulator {
  const main = '../../simulation/line/simulate.cc';
  const program = model
    ? builder.overAddon('changed', [main, model], 'line/model.o')
    : builder.overAddon('line', [main]);
  return {
    run: (scenario) => JSON.parse(execFileSync(program, { input: words(scenario), encoding: 'utf8' })),
    remove: builder.remove,
  };
}

export const total = (outcome: Outcome): number => outcome.rates.reduce((sum, rate) => sum + rate);

/** The part of the line's payload that the agents carry. Headers take 6 %, and the simulator's call 75 kbit/s. */
export const use = (outcome: Outcome, scenario: Scenario): number =>
  total(outcome) / ((outcome.capacity - 0.075) * 0.941 * (1 - Number(scenario['loss'] ?? 0) / 100));

export function figuresOf(outcome: Outcome, scenario: Scenario) {
  const loss = Number(scenario['lossThen'] ?? scenario['loss'] ?? 0);
  const used = use(outcome, { ...scenario, loss });
  const added = (ms: number): number => Math.min(ms, 5_000) - scenario.rtt - Number(scenario['longer'] ?? 0);
  return {
    use: used,
    /** The use of other users; and of the agent with the least, by an equal share. */
    others: (used * outcome.others) / total(outcome),
    least: (used * Math.min(...outcome.rates) * outcome.rates.length) / total(outcome),
    /** Milliseconds added to a call, at the 95th percentile and in the median. */
    delay: added(outcome.call),
    median: added(outcome.callMedian),
    callLoss: outcome.callLoss,
    /** Bytes sent for a byte of payload, without those that the line loses by itself. */
    waste: (outcome.sent * (1 - loss / 100)) / Math.max(outcome.rates[0] ?? 0, 0.01),
  };
}

/** A line with a long buffer, a short one or a policer; with or without jitter, loss and bursts of loss. */
export function drawLine(seed: number): Scenario {
  const chance = seededRandom(seed).fraction;
  const between = (least: number, most: number): number => least * (most / least) ** chance();
  const down = between(2, 40);
  const rtt = between(10, 700);
  const kind = chance();
  return {
    seed,
    down,
    up: Math.max(0.5, down / between(1, 8)),
    rtt,
    flows: chance() < 0.5 ? 1 : 8,
    ...(kind < 0.25 && { police: between(30, 300) }),
    ...(kind >= 0.25 && { queue: kind < 0.5 ? Math.max(between(5, 25), 72 / down) : between(150, 600) }),
    ...(chance() < 0.4 && { jitter: Math.min(20, 0.3 * rtt * chance()) }),
    ...(chance() < 0.6 && { loss: between(0.05, 6), burst: chance() < 0.3 ? 3 : 1 }),
  };
}

/** A mobile line in motion: its rate jumps about ten times a second, and it pauses for up to two seconds. */
export function drawMobile(seed: number): Scenario {
  const chance = seededRandom(seed).fraction;
  const between = (least: number, most: number): number => least * (most / least) ** chance();
  let level = 0;
  const steps = Array.from({ length: 300 }, () => {
    if (chance() < 0.02) return `${Math.round(between(100, 2_000))}:0`;
    level = 0.8 * level + 1.6 * (chance() - 0.5);
    return `${Math.round(between(30, 300))}:${Math.exp(level - 0.3).toFixed(2)}`;
  });
  return { seed, down: between(2, 10), rtt: between(40, 90), queue: 800, downCapacity: steps.join() };
}
