/** The course of a life in words, for the reader of a failure. */
import { PLANES } from './model.ts';
import type { Life } from './record.ts';

const SIGNS = { carried: '.', direct: 'D', blocked: 'x', mixed: '~' };
const MAX_COLUMNS = 400;

export function courseOf({ plan, began, ended, effects, witnessed }: Life): string[] {
  const stepS = Math.ceil((ended - began) / 1_000 / MAX_COLUMNS);
  const times = Array.from(
    { length: (ended - began) / 1_000 / stepS },
    (_, at) => began + (at + 0.5) * stepS * 1_000,
  );
  const seconds = (ms: number) => (ms > ended ? '-' : Math.max(-999, (ms - began) / 1_000).toFixed(1));
  return [
    `The schedule began at ${new Date(began).toISOString()}.`,
    ...effects.map(
      ({ name, from, began, ending, until }) =>
        `${name}: ${[from, began, ending, until].map(seconds).join(' ')}`,
    ),
    `Every ${stepS} s: . carried, F at a fallback exit, D direct, x blocked, ~ mixed`,
    ...plan.workloads.flatMap(({ name, servers }) =>
      PLANES.map((plane) => {
        const signs = times.map((ms) => {
          const seen = witnessed[name]?.fates[plane].find(({ from, until }) => from <= ms && ms < until);
          return seen === undefined ? ' ' : seen.exit && seen.exit !== servers[0] ? 'F' : SIGNS[seen.fate];
        });
        return `${`${name} ${plane}`.padEnd(11)}${signs.join('')}`;
      }),
    ),
  ];
}
