import { spawnSync } from 'node:child_process';

/** The URL below which `debian/` lies: `DEBIAN_MIRROR`, or the mirror in this host's apt sources. */
export function debianMirror(): string {
  const argv = ['indextargets', '--no-release-info', '--format', '$(REPO_URI)'];
  const mirror =
    process.env['DEBIAN_MIRROR'] ??
    /^(https?:\/\/[^/\s]+)\/debian\/$/m.exec(
      spawnSync('apt-get', argv, { encoding: 'utf8' }).stdout ?? '',
    )?.[1];
  if (mirror === undefined)
    throw new Error(
      "apt's sources name no Debian mirror. Set DEBIAN_MIRROR to a mirror's URL, without /debian.",
    );
  return mirror;
}
