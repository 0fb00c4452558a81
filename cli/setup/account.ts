/** The user of the installed agent: whether it can run this installation, and its creation. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { installedPath } from '../../src/installation.ts';
import { configurationFailure } from '../failure.ts';
import { putFile, type Step } from './files.ts';
import { AGENT_USER, programMounts, TLS_FILES, type UnitOptions } from './unit.ts';

export const SYSUSERS_PATH = '/etc/sysusers.d/arctic.conf';

/** Parts of an installation that different steps of its build write, perhaps under different umasks. */
const PARTS = ['package.json', 'dist/cli/main.js', 'src/native/build/Release/arctic_native.node'];

const isBelow = (path: string, directory: string): boolean => `${path}/`.startsWith(join(directory, '/'));

/** The first part of the path, up to one of `mounts`, that is closed to other users. The unit opens those that are `opened`. */
function closedPart(path: string, mounts: readonly string[], opened: readonly string[]): string | undefined {
  if (path === dirname(path)) return undefined;
  const found = statSync(path, { throwIfNoEntry: false });
  const isOpen =
    found === undefined || opened.includes(path) || (found.mode & (found.isFile() ? 4 : 1)) !== 0;
  if (!isOpen) return path;
  return mounts.includes(path) ? undefined : closedPart(dirname(path), mounts, opened);
}

const real = (path: string): string => (existsSync(path) ? realpathSync(path) : path);

/** Why the agent must run as root with these directories and this program. Undefined if its user will do. */
export function obstacleToUser(options: UnitOptions, root: string): string | undefined {
  const { dataDir, configDir, environment, program } = options;
  const [data, config] = [join(root, dataDir), join(root, configDir)];
  const shared = spawnSync('/bin/sh', [installedPath('ops/systemd/account.sh'), 'check'], {
    env: { PATH: process.env['PATH'], USER: AGENT_USER, DATA_DIR: data, CONFIG_DIR: config },
    encoding: 'utf8',
  }).stdout.trim();
  if (shared !== '') return shared;
  const files = [...program, ...TLS_FILES.map((name) => environment[name] ?? '')];
  const inside = files.find((path) => isBelow(path, dataDir));
  if (inside !== undefined) return `${inside} is inside DATA_DIR`;
  if (root !== '') return undefined;
  const directories = [dataDir, configDir].flatMap((path) => [path, real(path)]);
  const closed = [...directories, program[0] ?? '/', ...PARTS.map(installedPath)]
    .map((path) => closedPart(path, programMounts(options), directories))
    .find((path) => path !== undefined);
  return closed && `${closed} is not accessible to other users`;
}

/** Creates the user unless it exists. An image creates it at its first boot at the latest. @throws Failure */
export function putUser(root: string): readonly Step[] {
  const declaration = installedPath('ops/systemd/arctic.sysusers');
  const steps = root === '' ? [] : [putFile(join(root, SYSUSERS_PATH), readFileSync(declaration), 0o644)];
  const passwd = join(root || '/', 'etc/passwd');
  if (!existsSync(passwd) || readFileSync(passwd, 'utf8').includes(`\n${AGENT_USER}:`)) return steps;
  const argv = root === '' ? [declaration] : [`--root=${root}`, 'arctic.conf'];
  const { status, stderr, error } = spawnSync('systemd-sysusers', argv, { encoding: 'utf8' });
  // A host without systemd runs no unit.
  if (error === undefined && status !== 0)
    throw configurationFailure(
      `cannot create the user ${AGENT_USER}: ${stderr.trim().split('\n').at(-1)}. Run the command as root, or create that system user yourself.`,
    );
  return [...steps, { what: `the user ${AGENT_USER}`, done: error === undefined ? 'created' : 'left out' }];
}
