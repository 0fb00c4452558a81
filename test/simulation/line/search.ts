/**
 * Searches for the lines on which the model does worst. It changes a line at random, and keeps each change that hurts.
 *
 *   node --import=tsx test/simulation/line/search.ts AIM WAY [SEED] [TRIES]
 *
 * prints the worst line for `worst.txt`. AIM is one of AIMS, and WAY is kcp or tcp.
 */
import { fileURLToPath } from 'node:url';
import { seededRandom } from '../virtual-clock.ts';
import { createSimulator, type Scenario, type Simulator, total, use, words } from './scenarios.ts';

const GENES = 26;
/** Seconds of a line's troubles. */
const TROUBLE = 20;

/** Each gene is a fraction. The capacity changes in six steps, and a step can be an outage. */
function lineOf(genes: readonly number[]): Scenario {
  const left = [...genes];
  const next = (): number => left.pop() ?? 0;
  const between = (least: number, most: number): number => least * (most / least) ** next();
  const sometimes = (least: number, most: number): number => {
    const gene = next();
    return gene < 0.4 ? 0 : least * (most / least) ** ((gene - 0.4) / 0.6);
  };
  const [down, rtt] = [between(2, 12), between(10, 600)];
  const [queue, police] = [Math.max(between(5, 1000), 72 / down), next() > 0.8];
  const steps = Array.from({ length: 6 }, () => {
    const [ms, factor] = [between(100, 8000), next()];
    return factor < 0.1 ? `${Math.round(ms / 4)}:0` : `${Math.round(ms)}:${factor.toFixed(2)}`;
  });
  return {
    down,
    rtt,
    ...(police ? { police: 20 + queue / 4 } : { queue }),
    flows: next() < 0.5 ? 1 : 8,
    jitter: sometimes(0.02, 0.3) * Math.min(rtt, 70),
    loss: sometimes(0.05, 15),
    burst: 1 + sometimes(0.5, 3),
    cubics: Math.round(sometimes(1, 3)),
    longer: sometimes(5, 200),
    rerouteAt: between(1, TROUBLE),
    steps: steps.join(),
    seconds: TROUBLE + 10,
  };
}

interface Aim {
  lineOf(genes: readonly number[]): Scenario;
  /** Lower is worse. */
  score(simulator: Simulator, line: Scenario): number;
}

export const AIMS = {
  /** The use of a line that has been steady, clean and free for 15 s. */
  stuck: {
    lineOf: (genes) => ({
      ...lineOf(genes),
      calmAt: TROUBLE,
      lossAt: TROUBLE,
      cubicsUntil: TROUBLE,
      from: TROUBLE + 15,
      seconds: TROUBLE + 20,
    }),
    score: (simulator, line) => use(simulator.run(line), { ...line, loss: 0 }),
  },
  /** The rate, by that of direct BBR on the same line. BBR displaces other users, so there are none. */
  rate: {
    lineOf: (genes) => ({ ...lineOf(genes), cubics: 0 }),
    score: (simulator, line) => total(simulator.run(line)) / total(simulator.run({ ...line, way: 'bbr' })),
  },
  /** The part of the bytes sent that arrives, by what the line's own loss allows. */
  waste: {
    lineOf,
    score(simulator, line) {
      const outcome = simulator.run(line);
      return total(outcome) / outcome.sent / (0.941 * (1 - Number(line['loss']) / 100));
    },
  },
} satisfies Record<string, Aim>;

export type AimName = keyof typeof AIMS;

export function search(simulator: Simulator, aim: Aim, way: string, seed: number, tries: number) {
  const chance = seededRandom(seed).fraction;
  let worst = { genes: [] as number[], line: {} as Scenario, score: Number.POSITIVE_INFINITY };
  for (let done = 0; done < tries; done += 1) {
    // The first quarter of the tries looks everywhere.
    const genes =
      done < tries / 4
        ? Array.from({ length: GENES }, chance)
        : worst.genes.map((gene) =>
            chance() < 0.15 ? Math.min(Math.max(gene + chance() - 0.5, 0), 1) : gene,
          );
    const line = { way, ...aim.lineOf(genes) };
    const score = aim.score(simulator, line);
    if (score < worst.score && !simulator.run(line).dead) worst = { genes, line, score };
  }
  return worst;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [aim = 'stuck', way = 'kcp', seed = '1', tries = '200'] = process.argv.slice(2);
  const simulator = createSimulator();
  const { line, score } = search(simulator, AIMS[aim as AimName], way, Number(seed), Number(tries));
  console.log(aim, score.toFixed(2), words(line));
  simulator.remove();
}
