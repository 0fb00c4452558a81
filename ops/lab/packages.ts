import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Installs Debian packages that a lab or a benchmark wants and the product does not, as root and without questions. Throws when
 * apt-get is not here or refuses.
 */
export function installPackages(packages: readonly string[]): void {
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  const aptGet = (...argv: string[]) =>
    execFileSync('apt-get', argv, { env, stdio: ['ignore', 'ignore', 'inherit'] });
  process.stderr.write(`installing ${packages.join(' ')}\n`);
  aptGet('update', '-qq');
  aptGet('install', '-y', '-qq', '--no-install-recommends', ...packages);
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
