/** The released agents, built from git history, for tests of mixed clusters. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { cached } from './cache.ts';
import { ROOT } from './lab.ts';

export const LAST_RELEASE = '1.11.0';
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
export type Release = (typeof RELEASES)[number];

/** Their audit exports have no witnesses. */
export const RELEASES_BEFORE_1_8: readonly Release[] = ['1.4.0', '1.5.0', '1.6.0', '1.7.0'];

/** The releases that can share a cluster with this version. */
export const releasesToTest = (): readonly Release[] => [LAST_RELEASE];

const COMMITS: Readonly<Record<Release, string>> = {
  '1.4.0': 'df70af98e2102fbce885d0c706b2249890bc505c',
  '1.5.0': '27300672452f306327f98a2e82fb1a7276eed2f6',
  '1.6.0': '321c098bd584f534d0e12d8aeea5eb5008fb6949',
  '1.7.0': '0c1375fd79616ae1da8c171c9e38ff7db9e17e61',
  '1.8.0': '8ebf6941c1baf47f4e4935037e464578789dfcde',
  '1.9.0': 'ae33dac0d18b7cbc166aefa971afa015e000b566',
  '1.10.0': '9446dc133f552e8867d080a353608ad0ccc2e353',
  '1.11.0': '8277f8a6fdd12108f62d6d547cb0d9bc678f3ce1',
};

/** A release builds with its own lock file and scripts, in one of the modes of `prepare.mjs`. */
const BUILD = `
  commit=$1 release=$2 node=$3 mode=$4
  git cat-file -e "$commit" || { echo "this clone lacks commit $commit; run 'git fetch --unshallow'" >&2; exit 1; }
  git archive "$commit" | tar -x -C "$release"
  "$node" "$release/ops/setup/prepare.mjs" "$mode"`;

function build(version: Release, mode: 'demo' | 'build', flags = {}): readonly string[] {
  const commit = COMMITS[version];
  const env = { ...process.env, ...flags };
  // Add-ons are tied to the ABI of Node.
  const directory = cached(
    `release-${version}`,
    [commit, mode, process.versions.modules, process.arch],
    (to) => {
      execFileSync('sh', ['-ec', BUILD, 'sh', commit, to, process.execPath, mode], {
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
