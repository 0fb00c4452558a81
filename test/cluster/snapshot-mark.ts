import { copyFileSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Makes a copy of DATA_DIR one that was taken just after the agent wrote `alive.mark`. The model then knows the start of the lost time
 * as exactly as that of a crash.
 */
export function markSnapshot(runtimeDir: string, snapshot: string): void {
  const marks = readdirSync(runtimeDir).map((name) => join(runtimeDir, name));
  const newest = marks.toSorted((a, b) => statSync(a).mtimeMs - statSync(b).mtimeMs).at(-1);
  if (newest !== undefined) copyFileSync(newest, join(snapshot, 'alive.mark'));
}
