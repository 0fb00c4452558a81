import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** Test files run side by side, and `apt-get update` fails while another one runs. */
const LOCK = '/run/lock/arctic-lab-apt';

/** Runs apt-get as root, without questions, after any other lab's run has ended. Throws when apt-get is missing or refuses. */
export function aptGet(argv: readonly string[], cwd?: string): void {
  execFileSync('flock', [LOCK, 'apt-get', '-qq', '-o', 'DPkg::Lock::Timeout=300', ...argv], {
    cwd,
    env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
}

/** Installs Debian packages that a lab or a benchmark needs and the product does not. */
export function installPackages(packages: readonly string[]): void {
  aptGet(['update']);
  if (packages.length === 0) return;
  process.stderr.write(`installing ${packages.join(' ')}\n`);
  aptGet(['install', '-y', '--no-install-recommends', ...packages]);
}

export const programPath = (name: string): string | undefined =>
  ['/usr/sbin', '/usr/bin', '/sbin', '/bin', ...(process.env['PATH']?.split(':') ?? [])]
    .map((directory) => join(directory, name))
    .find((path) => existsSync(path));

/** Installs the programs that this host lacks, or throws an error that names them. `packages`: the Debian package of each. */
export function requirePrograms(packages: Readonly<Record<string, string>>): void {
  const missing = Object.entries(packages).filter(([name]) => programPath(name) === undefined);
  if (missing.length === 0) return;
  const wanted = [...new Set(missing.map(([, name]) => name))];
  try {
    installPackages(wanted);
  } catch (cause) {
    const names = missing.map(([name]) => name).join(', ');
    throw new Error(`this host lacks ${names}. Install the packages ${wanted.join(' ')}.`, { cause });
  }
}
