/** Decides from the rounds of one figure whether a tree is worse than the release. */
import { median } from '../statistics.ts';

export type Better = 'more' | 'less';
/** One round of both programs. Infinity stands for no answer in time. */
export type Round = readonly [release: number, tree: number];

export interface Verdict {
  /** The median of the rounds' ratios. Below 1 the tree is worse, also for a figure of which less is better. */
  readonly ratio: number;
  /** The fraction by which chance alone could lower the ratio. */
  readonly noise: number;
  readonly fell: boolean;
}

/** Two labs of one program differ by this much in all their rounds, so the spread of the rounds cannot show it. */
const MIN_NOISE = 0.03;
/** A round in which one side failed counts as this factor. */
const MAX_FACTOR = 4;
/** Student's t at 99 %, one-sided, by the number of rounds from 2 on. */
const T = [31.82, 6.96, 4.54, 3.75, 3.36, 3.14, 3, 2.9, 2.82, 2.76, 2.72, 2.68, 2.65, 2.62] as const;

export function judge(rounds: readonly Round[], better: Better): Verdict {
  const gains = rounds.map(([release, tree]) => {
    const ratio = release === tree ? 1 : better === 'more' ? tree / release : release / tree;
    return Math.log(Math.min(Math.max(ratio, 1 / MAX_FACTOR), MAX_FACTOR));
  });
  const count = gains.length;
  const mean = gains.reduce((sum, gain) => sum + gain, 0) / count;
  const variance = gains.reduce((sum, gain) => sum + (gain - mean) ** 2, 0) / (count - 1);
  const t = T[Math.min(count - 2, T.length - 1)];
  const noise = t === undefined ? 1 : Math.max(1 - Math.exp(-t * Math.sqrt(variance / count)), MIN_NOISE);
  // An even count has two middle values.
  const ratio = Math.exp((median(gains) - median(gains.map((gain) => -gain))) / 2);
  return { ratio, noise, fell: ratio < 1 - noise };
}
