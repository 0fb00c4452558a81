/** Remembers the steps of a run that have passed, so that `--continue` can skip them. */
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';

export function openProgress(file: string, continues: boolean) {
  const passed = new Set(continues && existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []);
  if (!continues) writeFileSync(file, '');
  return {
    hasPassed: (step: string): boolean => passed.has(step),
    notePassed: (step: string): void => appendFileSync(file, `${step}\n`),
  };
}
