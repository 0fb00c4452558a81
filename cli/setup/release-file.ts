/** `arctic agent upgrade FILE`: installs a release. The new program then checks itself and replaces the agent. */

import { createHash } from 'node:crypto';
import { chmodSync, existsSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Context } from '../context.ts';
import { configurationFailure, Failure, systemReason, usageFailure } from '../failure.ts';
import { putDirectory, remove, type Step } from './files.ts';
import { unitIsActive } from './install.ts';
import { runProgram } from './systemd.ts';
import { PACKAGED_UNIT_PATH, programOfUnit } from './unit.ts';

const RELEASES = '/opt';
const DEB_MAGIC = '!<arch>\n';

const notARelease = (file: string): Failure =>
  usageFailure(
    `${file} is not a complete release of Arctic. Nothing was changed. Use a file named arctic_VERSION_ARCH.deb or arctic-VERSION-linux-ARCH.tar.gz.`,
  );

async function runShown(context: Context, program: string, argv: readonly string[]): Promise<number> {
  context.terminal.status('upgrading ...');
  const { code, output } = await runProgram(program, argv, { timeoutMs: 0 });
  context.terminal.status('');
  for (const line of output.trimEnd().split('\n')) context.terminal.note(line);
  return code;
}

async function failedUpgrade(file: string): Promise<Failure> {
  return (await unitIsActive())
    ? configurationFailure(`the upgrade to ${file} failed. The previous agent is running.`)
    : new Failure(
        EXIT.general,
        `the upgrade to ${file} failed, and no agent is running. Run 'arctic doctor'.`,
      );
}

async function installDeb(context: Context, file: string): Promise<Step> {
  const name = await runProgram('dpkg-deb', ['--field', file, 'Package']);
  if (name.code === 127)
    throw configurationFailure(
      `cannot install ${file}, because this host has no dpkg. Use the .tar.gz release.`,
    );
  if (name.output.trim() !== 'arctic') throw notARelease(file);
  if ((await runShown(context, 'dpkg', ['--install', file])) !== 0) throw await failedUpgrade(file);
  return { what: 'the package arctic', done: 'updated' };
}

/** Each archive gets a directory of its own, so the previous installation stays intact. */
async function unpack(file: string, digest: string): Promise<Step> {
  const part = join(RELEASES, `.arctic-part-${process.pid}`);
  putDirectory(part, 0o700);
  try {
    const tar = await runProgram(
      'tar',
      ['-xpzf', file, '-C', part, '--strip-components=1', '--no-same-owner'],
      { timeoutMs: 0 },
    );
    if (tar.code !== 0)
      throw configurationFailure(
        `cannot unpack ${file} in ${RELEASES}: ${tar.output.trim().split('\n')[0]}. Nothing was changed.`,
      );
    if (!existsSync(join(part, 'bin/arctic'))) throw notARelease(file);
    const { output } = await runProgram(join(part, 'bin/arctic'), ['--version']);
    const version = /^arctic v([\w.+-]+)$/m.exec(output)?.[1];
    if (version === undefined)
      throw configurationFailure(
        `${file} does not run on this ${process.arch} host, so nothing was changed: ${output.trim()}`,
      );
    if (version.startsWith('1.'))
      throw configurationFailure(
        `cannot install ${version}: Arctic does not support downgrades. Nothing was changed.`,
      );
    const directory = join(RELEASES, `arctic-${version}-${digest.slice(0, 8)}`);
    if (existsSync(directory)) return { what: directory, done: 'unchanged' };
    chmodSync(part, 0o755);
    renameSync(part, directory);
    return { what: directory, done: 'created' };
  } finally {
    remove(part);
  }
}

async function installTarball(context: Context, file: string, content: Buffer): Promise<Step> {
  if (existsSync(PACKAGED_UNIT_PATH))
    throw configurationFailure('Arctic is installed here as a Debian package. Upgrade it with a .deb file.');
  const step = await unpack(file, createHash('sha256').update(content).digest('hex'));
  const program = join(step.what, 'bin/arctic');
  const code = await runShown(context, program, ['agent', 'upgrade']);
  if (code === EXIT.success || code === EXIT.partial) return step;
  if (step.done === 'created' && !programOfUnit()?.startsWith(program)) remove(step.what);
  throw await failedUpgrade(file);
}

/** `file` is an absolute path. @throws Failure */
export async function installRelease(context: Context, file: string): Promise<Step> {
  let content: Buffer;
  try {
    content = readFileSync(file);
  } catch (error) {
    throw usageFailure(`cannot read ${file}: ${systemReason(error)}.`);
  }
  if (content.toString('latin1', 0, DEB_MAGIC.length) === DEB_MAGIC) return installDeb(context, file);
  if (content.toString('hex', 0, 2) === '1f8b') return installTarball(context, file, content);
  throw notARelease(file);
}
