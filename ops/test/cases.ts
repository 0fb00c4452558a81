/** The stored cases: runs that have failed in the soak. Every soak replays them first. */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const CASES_FILE = 'ops/test/cases.txt';

/** The names of their results. */
export function storedCases(root: string): string[] {
  const path = join(root, CASES_FILE);
  const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : [];
  return lines.map((line) => line.trim()).filter((line) => /^[^#]/.test(line));
}

export function storeCase(root: string, name: string, failure: string): void {
  if (storedCases(root).includes(name)) return;
  appendFileSync(join(root, CASES_FILE), `\n# ${failure.replaceAll(/\s+/g, ' ')}\n${name}\n`);
}
