/** Third-party clients. They run inside a lab, where they reach nothing but its hosts. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../../ops/lab/lab.ts';
import { aptGet, installPackages } from '../../../ops/lab/packages.ts';

/** Unpacks Debian packages into .lab and gives their root. Installing them would start their daemons on this host. */
export function unpackDaemon(packages: readonly string[], libraries: readonly string[]): string {
  const root = join(ROOT, '.lab', `debian-${packages.join('+')}`);
  if (existsSync(root)) return root;
  installPackages(libraries);
  mkdirSync(join(ROOT, '.lab'), { recursive: true });
  const cwd = mkdtempSync(`${root}-`);
  aptGet(['download', ...packages], cwd);
  for (const file of readdirSync(cwd)) execFileSync('dpkg-deb', ['--extract', file, '.'], { cwd });
  renameSync(cwd, root);
  return root;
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

/** The code block of integrations.md whose first line names this file, with the lab's places put in. */
export function recipe(file: string, places: Readonly<Record<string, string>>): string {
  const page = readFileSync(join(ROOT, 'ops/docs/integrations.md'), 'utf8');
  const text = page.split(`# ${file}\n`)[1]?.split('```')[0];
  if (text === undefined) throw new Error(`integrations.md has no recipe for ${file}`);
  return Object.entries(places).reduce((done, [from, to]) => done.replaceAll(from, to), text);
}
