/** The `arctic` command on the PATH, which must be the installation that the unit runs. */
import { existsSync, lstatSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { installationKind } from '../../src/installation.ts';
import { shellWord } from '../output/shell-word.ts';
import { putFile, remove, type Step } from './files.ts';
import { arcticProgram } from './unit.ts';

export const LAUNCHER = '/usr/local/bin/arctic';
const HEADER = "#!/bin/sh\n# Written by 'arctic agent install' and 'arctic agent upgrade'.\n";

/** An operator's own wrapper is neither a link to an installation nor a launcher. */
function isForeign(path: string): boolean {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) return false;
  if (found.isSymbolicLink()) return !/\/(dist\/cli\/main\.js|bin\/arctic)$/.test(readlinkSync(path));
  return !readFileSync(path, 'utf8').startsWith(HEADER);
}

/** A script and not a link, because sudo's PATH lacks a Node from nvm. */
export function putLauncher(root: string): Step {
  const path = join(root, LAUNCHER);
  if (isForeign(path)) return { what: path, done: 'kept' };
  if (installationKind() === 'debian') return remove(path);
  const words = [...arcticProgram()];
  const command = [path, join(root, '/usr/bin/arctic')].find(existsSync);
  const findsNode = words.length === 1 || /^\/usr(\/local)?\/bin\//.test(process.execPath);
  if (command !== undefined && findsNode && realpathSync(command) === words.at(-1))
    return { what: command, done: 'unchanged' };
  // Node would take our --env-file for its own.
  if (words.length > 1) words.splice(-1, 0, '--');
  return putFile(path, `${HEADER}exec ${words.map(shellWord).join(' ')} "$@"\n`, 0o755);
}
