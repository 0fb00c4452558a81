/** Hands the rounds of a benchmark to figures.ts, through the file that `ARCTIC_FIGURES` names. */
import { appendFileSync } from 'node:fs';

export interface Round {
  readonly row: string;
  /** The contender. */
  readonly by: string;
  /** Null stands for no result in time. */
  readonly figures: Readonly<Record<string, number | null>>;
}

export function record(row: string, by: string, figures: object): void {
  const file = process.env['ARCTIC_FIGURES'];
  if (file) appendFileSync(file, `${JSON.stringify({ row, by, figures })}\n`);
}
