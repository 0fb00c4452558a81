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
  /** Round trips: the 95th percentile of a call, and the median of a terminal. */
  readonly call: number;
  readonly terminal: number;
  readonly model: { readonly rate: number; readonly rtt: number; readonly loss: number };
}

export const words = (scenario: Scenario): string =>
  Object.entries(scenario)
    .map(([name, value]) => `${name}=${typeof value === 'number' ? Number(value.toPrecision(4)) : value}`)
    .join(' ');

export function createSimulator(): { run(scenario: Scenario): Outcome; remove(): void } {
  const builder = createBuilder();
  const program = builder.overAddon('line', ['../../simulation/line/simulate.cc']);
  return {
    run: (scenario) => JSON.parse(execFileSync(program, { input: words(scenario), encoding: 'utf8' })),
    remove: builder.remove,
  };
}

/** The part of the line's payload that the agents carry. Headers take 6 %, and the simulator's call 75 kbit/s. */
export const use = (outcome: Outcome, scenario: Scenario): number =>
  outcome.rates.reduce((sum, rate) => sum + rate) /
  ((outcome.capacity - 0.075) * 0.941 * (1 - Number(scenario['loss'] ?? 0) / 100));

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
