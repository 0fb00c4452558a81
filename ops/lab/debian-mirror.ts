import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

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

/** Whether apt failed because the mirror lacks a file. After any other failure the mirror may well have it. */
export const isNotFound = (failure: unknown): boolean =>
  /\s(404|410) {2}|File not found/.test(String(failure));

/** apt does the request, so that the host's proxy settings apply. */
function exists(url: string): boolean {
  const directory = mkdtempSync(join(tmpdir(), 'arctic-mirror-'));
  try {
    const argv = ['-oAPT::Sandbox::User=root', 'download-file', url, join(directory, 'file')];
    execFileSync('/usr/lib/apt/apt-helper', argv, { env: { ...process.env, LC_ALL: 'C' }, stdio: 'pipe' });
    return true;
  } catch (failure) {
    if (isNotFound(failure)) return false;
    throw failure;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** The URL of the repository with a suite or its security updates. Mirrors of Debian's archive keep it below `debian-archive/`. */
export function findRepository(suite: string, name: 'debian' | 'debian-security'): string | undefined {
  const mirror = debianMirror(suite);
  const release = `dists/${name === 'debian' ? suite : `${suite}-security`}/Release`;
  return [`${mirror}/${name}`, `${mirror}/debian-archive/${name}`].find((url) => exists(`${url}/${release}`));
}

/** Runs a download from the suite's repository. Mirrors drop a suite after the end of its support, so a failure says where to turn. */
export function fromMirror<T>(suite: string, download: (repository: string) => T): T {
  const mirror = debianMirror(suite);
  try {
    const repository = findRepository(suite, 'debian');
    if (repository === undefined) throw new Error(`Debian ${suite} was not found.`);
    process.stderr.write(`using Debian ${suite} of ${repository}\n`);
    return download(repository);
  } catch (cause) {
    throw new Error(
      `${cause instanceof Error ? cause.message.trimEnd() : cause}\n` +
        `If ${mirror} no longer has ${suite}, set ${variableOf(suite)} to the URL of Debian's archive, without /debian.`,
    );
  }
}
