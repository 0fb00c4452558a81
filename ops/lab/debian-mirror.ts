import { spawnSync } from 'node:child_process';

const variableOf = (suite: string): string => `DEBIAN_MIRROR_${suite.toUpperCase()}`;

/** The URL below which a suite's `debian/` lies: `DEBIAN_MIRROR_BULLSEYE` for that suite, `DEBIAN_MIRROR`, or the mirror of this host's apt. */
export function debianMirror(suite: string): string {
  const argv = ['indextargets', '--no-release-info', '--format', '$(REPO_URI)'];
  const mirror =
    process.env[variableOf(suite)] ||
    process.env['DEBIAN_MIRROR'] ||
    /^(https?:\/\/[^/\s]+)\/debian\/$/m.exec(
      spawnSync('apt-get', argv, { encoding: 'utf8' }).stdout ?? '',
    )?.[1];
  if (mirror === undefined)
    throw new Error(
      "apt's sources name no Debian mirror. Set DEBIAN_MIRROR to a mirror's URL, without /debian.",
    );
  return mirror;
}

/** Runs a download from the suite's mirror. Mirrors drop a suite after the end of its support, so a failure says where to turn. */
export function fromMirror<T>(suite: string, download: (mirror: string) => T): T {
  const mirror = debianMirror(suite);
  try {
    return download(mirror);
  } catch (cause) {
    throw new Error(
      `${cause instanceof Error ? cause.message.trimEnd() : cause}\n` +
        `If ${mirror} no longer has ${suite}, set ${variableOf(suite)} to the URL of Debian's archive, without /debian.`,
    );
  }
}
