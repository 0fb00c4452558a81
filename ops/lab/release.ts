/** The last release, built from git history, for tests of mixed clusters. Earlier ones exist only as recorded files. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { cached } from './cache.ts';
import { ROOT } from './lab.ts';

export const LAST_RELEASE = '1.11.0';
const COMMIT = '8277f8a6fdd12108f62d6d547cb0d9bc678f3ce1';
/** The one release that tests can build. */
export type Release = typeof LAST_RELEASE;

/** The releases that can share a cluster with this version. */
export const releasesToTest = (): readonly Release[] => [LAST_RELEASE];

/** Each has its files in `fixtures/releases` and `fixtures/audit`. */
export const RELEASES = [
  '1.4.0',
  '1.5.0',
  '1.6.0',
  '1.7.0',
  '1.8.0',
  '1.9.0',
  '1.10.0',
  LAST_RELEASE,
] as const;

/** A release builds with its own lock file and scripts, in one of the modes of `prepare.mjs`. */
const BUILD = `
  commit=$1 release=$2 node=$3 mode=$4
  git cat-file -e "$commit" || { echo "this clone lacks commit $commit; run 'git fetch --unshallow'" >&2; exit 1; }
  git archive "$commit" | tar -x -C "$release"
  "$node" "$release/ops/setup/prepare.mjs" "$mode"`;

function build(version: Release, mode: 'demo' | 'build', flags = {}): readonly string[] {
  if (version !== LAST_RELEASE) throw new Error(`cannot build ${version}, only ${LAST_RELEASE}`);
  const env = { ...process.env, ...flags };
  // Add-ons are tied to the ABI of Node.
  const directory = cached(
    `release-${version}`,
    [COMMIT, mode, process.versions.modules, process.arch],
    (to) => {
      execFileSync('sh', ['-ec', BUILD, 'sh', COMMIT, to, process.execPath, mode], {
        cwd: ROOT,
        env,
        stdio: 'pipe',
      });
    },
  );
  return [join(directory, 'dist', 'cli', 'main.js')];
}

/** The `arctic` command of a release, compiled quickly. The first call on a host builds it, which can take a few minutes. */
export const releaseCommand = async (version: Release): Promise<readonly string[]> =>
  build(version, 'demo', { CXXFLAGS: '-O1' });

/** The same as users have it, for a benchmark. */
export const optimizedRelease = async (version: Release): Promise<readonly string[]> =>
  build(version, 'build');
