/** Third-party clients. They run inside a lab, where they reach nothing but its hosts. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cached } from '../../../ops/lab/cache.ts';
import { ROOT } from '../../../ops/lab/lab.ts';
import { aptGet, installPackages } from '../../../ops/lab/packages.ts';

/** Unpacks Debian packages into the cache and gives their root. Installing them would start their daemons on this host. */
export function unpackDaemon(packages: readonly string[], libraries: readonly string[]): string {
  return cached(`debian-${packages.join('+')}`, libraries, (cwd) => {
    installPackages(libraries);
    aptGet(['download', ...packages], cwd);
    for (const file of readdirSync(cwd)) execFileSync('dpkg-deb', ['--extract', file, '.'], { cwd });
  });
}

/** The directory of prometheus and promtool. Debian 12 has both in one package. */
export function unpackPrometheus(): string {
  const promtool = spawnSync('apt-cache', ['show', 'promtool']).status === 0 ? ['promtool'] : [];
  return join(unpackDaemon(['prometheus', ...promtool], []), 'usr/bin');
}

/** Copies fixtures/clients and installs its packages. They have their own lockfile, because the generator needs TypeScript 5. */
export function installClients(cwd: string): void {
  cpSync(join(ROOT, 'fixtures/clients'), cwd, { recursive: true });
  execFileSync(
    'npm',
    ['ci', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', '--no-update-notifier'],
    { cwd, stdio: 'pipe' },
  );
}

/** The code block of the manual whose first line names this file, with the lab's places put in. */
export function recipe(file: string, places: Readonly<Record<string, string>>): string {
  const page = ['roles.md', 'monitoring.md']
    .map((name) => readFileSync(join(ROOT, 'ops/docs', name), 'utf8'))
    .join('');
  const text = page.split(`# ${file}\n`)[1]?.split('```')[0];
  if (text === undefined) throw new Error(`the manual has no recipe for ${file}`);
  return Object.entries(places).reduce((done, [from, to]) => done.replaceAll(from, to), text);
}
