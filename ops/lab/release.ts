/** The released agent, built from git history, for tests of mixed clusters. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from './lab.ts';

/** v1.4.0. */
const COMMIT = 'df70af98e2102fbce885d0c706b2249890bc505c';

/** The release builds with its own lock file and scripts, and writes `dist` last. */
const BUILD = `
  test -e "$2/dist/cli/main.js" && exit
  git cat-file -e "$1" || { echo "this clone lacks commit $1; run 'git fetch --unshallow'" >&2; exit 1; }
  git archive "$1" | tar -x -C "$2"
  "$3" "$2/ops/setup/prepare.mjs" build`;

/** The `arctic` command of the release. The first call builds it under `.lab`, which takes a few minutes. */
export async function releaseCommand(): Promise<readonly string[]> {
  // Add-ons are tied to the ABI of Node.
  const directory = join(ROOT, '.lab', `release-${COMMIT.slice(0, 7)}-abi${process.versions.modules}`);
  const main = join(directory, 'dist', 'cli', 'main.js');
  if (!existsSync(main)) {
    mkdirSync(directory, { recursive: true });
    const build = ['sh', '-ec', BUILD, 'sh', COMMIT, directory, process.execPath];
    await promisify(execFile)('flock', [directory, ...build], { cwd: ROOT });
  }
  return [main];
}
