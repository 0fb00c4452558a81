/**
 * The seeds of a search. Each search names its usual ones, and the variable SEEDS replaces them:
 *
 *   SEEDS=7        one seed
 *   SEEDS=7,20-29  a list, with ranges
 *   SEEDS=100+     as many as usual, from 100 on
 *
 * The soak draws new seeds for every test file that loads this module.
 */
const MAX_SEEDS = 1_000_000;

const range = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, at) => first + at);

export function parseSeeds(text: string, usualCount = 1): number[] {
  return text.split(',').flatMap((part) => {
    const [, first, last = first, plus] = /^(\d{1,9})(?:-(\d{1,9})|(\+))?$/.exec(part) ?? [];
    const count = plus ? usualCount : Number(last) - Number(first) + 1;
    if (!(count >= 1 && count <= MAX_SEEDS))
      throw new Error(`SEEDS=${text} is not a list of seeds. Write 7, or 7,20-29, or 100+.`);
    return range(Number(first), count);
  });
}

const GIVEN = process.env['SEEDS'] || undefined;

export const hasOtherSeeds = GIVEN !== undefined;

/** `usual`: written as the variable is. */
export function seeds(usual: string): number[] {
  const own = parseSeeds(usual);
  return GIVEN === undefined ? own : parseSeeds(GIVEN, own.length);
}

/** For a search that draws all its cases from one seed. */
export const firstSeed = (usual: number): number => seeds(String(usual))[0] ?? usual;
