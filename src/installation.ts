/** The installed program: where its files are, how it was installed, and why it does not load. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The directory that the Debian package owns. */
export const DEBIAN_ROOT = '/usr/lib/arctic';

/** The directory of package.json. Sources are one level below it, the bundle is in dist/cli. */
export function installationRoot(): string {
  const directory = dirname(fileURLToPath(import.meta.url));
  return directory.replace(/[\\/](src|dist[\\/]cli)$/, '');
}

export const installedPath = (path: string): string => join(installationRoot(), path);

export function installationKind(): 'debian' | 'tarball' | 'clone' | 'npm' {
  if (existsSync(installedPath('runtime'))) return installationRoot() === DEBIAN_ROOT ? 'debian' : 'tarball';
  return existsSync(installedPath('tsconfig.json')) ? 'clone' : 'npm';
}

export function repairAdvice(): { readonly text: string; readonly command: string | null } {
  const root = installationRoot();
  const [text, command = null] = {
    debian: ['Install the package again.', 'apt reinstall ./arctic_VERSION_ARCH.deb'],
    tarball: [`Unpack the release archive into ${root} again.`],
    clone: [`Build Arctic again in ${root}.`, 'npm run build'],
    npm: [
      `Install g++, make and python3, and install Arctic with npm again. Then build it in ${root}.`,
      'npm run postinstall',
    ],
  }[installationKind()] as [string, string?];
  return { text, command };
}

/** Names a file that is missing or truncated, by the list that the build wrote. Sources have no list. */
export function damagedFile(): string | undefined {
  const list = installedPath('dist/files.json');
  if (import.meta.url.endsWith('.ts')) return undefined;
  if (!existsSync(list)) return `${list} is missing`;
  for (const [name, size] of Object.entries<number>(JSON.parse(readFileSync(list, 'utf8')))) {
    const path = installedPath(name);
    const found = statSync(path, { throwIfNoEntry: false })?.size;
    if (found === undefined) return `${path} is missing`;
    if (found < size) return `${path} is truncated (${found} of ${size} bytes)`;
  }
  return undefined;
}

/** Says why a module or binary did not load. Undefined if neither the error nor one of its causes is of that kind. */
export function loadFault(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const { message } = error;
  const code = 'code' in error ? String(error.code) : '';
  const named = /'([^']+)'/.exec(message)?.[1] ?? 'a file';
  if (code.endsWith('MODULE_NOT_FOUND')) return `${named} is missing`;
  if (code !== 'ERR_DLOPEN_FAILED') return loadFault(error.cause);
  if (!/NODE_MODULE_VERSION|self-register|undefined symbol/.test(message))
    return `a binary does not load (${message.replaceAll('\n', ' ')})`;
  const binary = /\/.*?\.node\b/.exec(message)?.[0] ?? named;
  return `${binary} was built for a different Node.js version than this one (${process.version})`;
}

export function brokenInstallation(fault: string): string {
  const { text, command } = repairAdvice();
  return `this installation of Arctic is broken: ${fault}. ${text}${command === null ? '' : ` Run '${command}'.`}`;
}
