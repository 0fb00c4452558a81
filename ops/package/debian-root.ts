/** Debian root file systems, in which packages are compiled and tested. Nothing is installed on this host. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fromMirror } from '../lab/debian-mirror.ts';
import { cached, run } from './steps.ts';

const SUITES = { 11: 'bullseye', 12: 'bookworm', 13: 'trixie' } as const;
export type DebianRelease = keyof typeof SUITES;

const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** Mounts and processes end with the command, so removing a root never reaches into this host. */
const ISOLATED = ['unshare', '--mount', '--pid', '--fork', '--kill-child'];

const debootstrap = (): string =>
  cached('debootstrap', [], (cwd) => {
    const download = 'apt-get download debootstrap debian-archive-keyring';
    run(['sh', '-c', `${download} || { apt-get update && ${download}; }`], { cwd });
    for (const file of readdirSync(cwd)) run(['dpkg-deb', '--extract', file, '.'], { cwd });
  });

/** Runs a shell script in a root, with a clean environment. `mounts` maps directories inside to those of this host. */
export function runInRoot(
  root: string,
  script: string,
  mounts: Readonly<Record<string, string>> = {},
): string {
  const enter = `root=$1 script=$2; shift 2
    mount -t proc proc "$root/proc"
    while [ $# -gt 0 ]; do mkdir -p "$root$1"; mount --bind "$2" "$root$1"; shift 2; done
    exec chroot "$root" sh -ec "$script"`;
  return run([...ISOLATED, 'sh', '-ec', enter, 'sh', root, script, ...Object.entries(mounts).flat()], {
    env: { PATH, HOME: '/root', DEBIAN_FRONTEND: 'noninteractive', http_proxy: process.env['http_proxy'] },
  });
}

/** A minimal Debian with these packages. */
export function debianRoot(release: DebianRelease, packages: readonly string[] = []): string {
  return cached(['debian', release, ...packages.slice(0, 1)].join('-'), packages, (root) => {
    if (packages.length > 0) {
      run(['cp', '-a', `${debianRoot(release)}/.`, root]);
      run(['cp', '/etc/hosts', '/etc/resolv.conf', join(root, 'etc')]);
      const install = 'apt-get install -y --no-install-recommends -o DPkg::Options::=--force-unsafe-io';
      fromMirror(SUITES[release], (repository) => {
        // The cached base names the mirror of its own day.
        writeFileSync(join(root, 'etc/apt/sources.list'), `deb ${repository} ${SUITES[release]} main\n`);
        runInRoot(root, `apt-get update --error-on=any; ${install} ${packages.join(' ')}; apt-get clean`);
      });
      return;
    }
    const tools = join(debootstrap(), 'usr');
    // The keys of a suite in Debian's archive move to the second keyring.
    const keys = ['keyring', 'removed-keys'].map(
      (name) => `${tools}/share/keyrings/debian-archive-${name}.gpg`,
    );
    const keyring = join(root, 'keyring.gpg');
    writeFileSync(keyring, Buffer.concat(keys.map((file) => readFileSync(file))));
    const command = [
      `${tools}/sbin/debootstrap`,
      '--variant=minbase',
      `--keyring=${keyring}`,
      SUITES[release],
      root,
    ];
    fromMirror(SUITES[release], (repository) =>
      run([...ISOLATED, '--mount-proc', ...command, repository], {
        env: { ...process.env, DEBOOTSTRAP_DIR: `${tools}/share/debootstrap` },
      }),
    );
    rmSync(keyring);
  });
}

/** The programs that write the apt repository and the image. */
export const toolsRoot = (): string => debianRoot(13, ['umoci', 'mmdebstrap', 'apt-utils']);
