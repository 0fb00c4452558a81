/**
 * Capacity over time in Mahimahi's format: each line of a file is a time, in milliseconds, at which 1,500 bytes may pass.
 * The file repeats after its last time.
 */
import { seededRandom } from '../../../test/simulation/virtual-clock.ts';

const CHANCE_BITS = 1_500 * 8;
const DRAWN_MS = 120_000;

/** `name` is for the error. */
export function parseCapacity(text: string, name: string): number[] {
  const lines = text.trimEnd().split(/\r?\n/);
  const times = lines.map(Number);
  const bad = lines.findIndex((line, at) => !/^\d{1,9}$/.test(line) || Number(line) < (times[at - 1] ?? 0));
  if (bad >= 0) throw new Error(`line ${bad + 1} of ${name} is not a whole number of ms in ascending order`);
  if (times.at(-1) === 0) throw new Error(`${name} has no time above 0`);
  return times;
}

export const meanMbit = (times: readonly number[]): number =>
  (times.length * CHANCE_BITS) / 1_000 / (times.at(-1) ?? 1);

/**
 * Two minutes of a mobile line in a vehicle. Every 0.2 to 3 s the rate of each direction jumps to between a quarter and three
 * times its usual one. One stretch in six is a pause of 0.1 to 1.5 s. As in recordings, each direction pauses on its own.
 */
export function drawVehicle(
  seed: number,
  downMbit: number,
  upMbit: number,
): { down: number[]; up: number[] } {
  const chance = seededRandom(seed).fraction;
  const between = (least: number, most: number): number => least * (most / least) ** chance();
  function draw(mbit: number): number[] {
    const times: number[] = [];
    for (let from = 0; from < DRAWN_MS;) {
      const until = from + between(200, 3_000);
      const gap = CHANCE_BITS / 1_000 / (mbit * between(0.25, 3));
      for (let at = from + gap; at < until; at += gap * 2 * chance()) times.push(Math.floor(at));
      from = until + (chance() < 0.2 ? between(100, 1_500) : 0);
    }
    return times;
  }
  return { down: draw(downMbit), up: draw(upMbit) };
}
