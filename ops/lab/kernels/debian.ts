/** Downloads the kernel of a Debian release. apt checks the signatures, with sources and state apart from the host's. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { cached } from '../cache.ts';
import { findRepository, fromMirror, isNotFound } from '../debian-mirror.ts';
import { filesBelow } from './initramfs.ts';
import { KERNELS } from './suites.ts';

const KEYRINGS = ['keyring', 'removed-keys'].map((name) => `/usr/share/keyrings/debian-archive-${name}.gpg`);
/** The network stack, its virtual devices, and the checksums that they need. */
const MODULES =
  /\/kernel\/(net\/(netfilter|ipv[46]|bridge|sched|802|llc)\/|drivers\/net\/[^/]+$|(lib|crypto)\/\w*crc)/;

/** Unpacks the newest kernel package and a static busybox into `work`/unpacked. A source is `URL SUITE`. */
function download(sources: readonly string[], release: string, work: string): void {
  rmSync(work, { recursive: true, force: true });
  for (const name of ['sources', 'lists']) mkdirSync(join(work, name), { recursive: true });
  writeFileSync(
    join(work, 'sources', 'debian.list'),
    sources.map((source) => `deb [signed-by=${KEYRINGS}] ${source} main\n`).join(''),
  );
  const options = Object.entries({
    'Dir::Etc::SourceList': '/dev/null',
    'Dir::Etc::SourceParts': join(work, 'sources'),
    'Dir::State::Lists': join(work, 'lists'),
    'Dir::State::Status': '/dev/null',
    'Dir::Cache': work,
    'Dir::Cache::pkgcache': 'packages.bin',
    // Nobody renews the security index of a suite whose support has ended.
    'Acquire::Check-Valid-Until': 'false',
    'Acquire::Languages': 'none',
    'APT::Sandbox::User': 'root',
    // Otherwise apt only warns of a source that it cannot reach, and takes an older kernel from the other.
    'APT::Update::Error-Mode': 'any',
  }).map(([name, value]) => `-o${name}=${value}`);
  const run = (program: string, ...argv: string[]) =>
    execFileSync(program, argv, { cwd: work, env: { ...process.env, LC_ALL: 'C' }, encoding: 'utf8' });
  run('apt-get', ...options, '-qq', 'update');
  const depends = run('apt-cache', ...options, 'depends', 'linux-image-amd64');
  const [image = 'no kernel', series = ''] = /linux-image-(\d+\.\d+)\S+/.exec(depends) ?? [];
  if (KERNELS[series] !== release) throw new Error(`The mirror offers ${image} for Debian ${release}.`);
  run('apt-get', ...options, '-qq', 'download', image, 'busybox-static');
  for (const name of readdirSync(work)) if (name.endsWith('.deb')) run('dpkg-deb', '-x', name, 'unpacked');
}

/**
 * Mirrors drop the security updates of a release first, and may keep their index for longer than their packages. The last point
 * release has a kernel of the same series.
 */
function downloadNewest(repository: string, release: string, work: string): void {
  const main = `${repository} ${release}`;
  const security = findRepository(release, 'debian-security');
  if (security !== undefined) {
    try {
      download([main, `${security} ${release}-security`], release, work);
      return;
    } catch (failure) {
      if (!isNotFound(failure)) throw failure;
    }
  }
  process.stderr.write(
    `the mirror lacks ${release}-security, so the kernel is that of the last point release\n`,
  );
  download([main], release, work);
}

/** The place of a file of those packages in the cache; undefined when the guest does not need it. */
function placeOf(path: string): string | undefined {
  if (basename(path).startsWith('vmlinuz-')) return 'vmlinuz';
  if (path.endsWith('/bin/busybox')) return 'root/bin/busybox';
  const module = MODULES.test(path) || path.endsWith('/modules.builtin');
  return module ? join('root', path.slice(path.lastIndexOf('/lib/modules/'))) : undefined;
}

/** The kernel's image, and a directory with busybox and the modules as the guest has them. Downloads them once. */
export function debianKernel(release: string): { readonly image: string; readonly root: string } {
  const directory = cached(`kernel-${release}`, MODULES.source, (kept) => {
    process.stderr.write(`downloading the kernel of Debian ${release}\n`);
    const work = join(kept, 'work');
    fromMirror(release, (repository) => downloadNewest(repository, release, work));
    for (const path of filesBelow(join(work, 'unpacked'))) {
      const place = placeOf(path);
      if (place === undefined) continue;
      mkdirSync(dirname(join(kept, place)), { recursive: true });
      renameSync(path, join(kept, place));
    }
    rmSync(work, { recursive: true });
    const root = join(kept, 'root');
    const busybox = (...argv: string[]) => execFileSync(join(root, 'bin', 'busybox'), argv);
    const packed = filesBelow(root).filter((path) => path.endsWith('.xz'));
    if (packed.length > 0) busybox('unxz', ...packed);
    busybox('depmod', '-b', root, ...readdirSync(join(root, 'lib', 'modules')));
  });
  return { image: join(directory, 'vmlinuz'), root: join(directory, 'root') };
}
