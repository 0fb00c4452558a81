/** A host begins again with a new key and an empty event log, because it has the wrong license or came from an image. */

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { accountOver } from '../../events/log/owner.ts';
import { ownCertificatePaths } from '../../src/identity/own-certificate.ts';
import { configurationFailure } from '../failure.ts';
import type { Work } from './answers.ts';
import { backgroundLog, untilTrue } from './background.ts';
import { systemctl, unitIsActive } from './install.ts';
import { UNIT_NAME, unitIsEnabled } from './unit.ts';

const STOP_LIMIT_MS = 30_000;
const LOG_FILES = ['peer.key', 'arctic.db', 'arctic.db-wal', 'arctic.db-shm'];

/** The agent that setup started in the background. Its number may since belong to another process, so its output is checked. */
function backgroundAgent(dataDir: string): number | undefined {
  // Such an agent has taken its directory back from the unit's user, whose files could name any process.
  if (accountOver(backgroundLog(dataDir)) !== undefined) return undefined;
  try {
    const pid = Number(readFileSync(join(dataDir, 'agent.pid'), 'utf8'));
    const [output, log] = [statSync(`/proc/${pid}/fd/1`), statSync(backgroundLog(dataDir))];
    return output.ino === log.ino && output.dev === log.dev ? pid : undefined;
  } catch {
    return undefined;
  }
}

export async function stopBackgroundAgent(dataDir: string): Promise<void> {
  const pid = backgroundAgent(dataDir);
  if (pid === undefined) return;
  process.kill(pid, 'SIGTERM');
  await untilTrue('the agent does not stop', STOP_LIMIT_MS, async () => backgroundAgent(dataDir) !== pid);
}

type Host = Pick<Work, 'context' | 'dataDir' | 'configDir' | 'unit' | 'did'>;

/** False if neither setup nor systemd has started an agent. */
async function stopAgent({ dataDir, unit }: Host): Promise<boolean> {
  if (backgroundAgent(dataDir) !== undefined) await stopBackgroundAgent(dataDir);
  else if (unit && (await unitIsActive())) await systemctl('stop', UNIT_NAME);
  else return false;
  return true;
}

/** Stops the agent, and moves its log and key to a directory beside them. */
export async function setLogAside(host: Host): Promise<void> {
  if (!(await stopAgent(host)))
    throw configurationFailure(
      `setup did not start this agent and cannot stop it. Stop the agent yourself, move the files ${join(host.dataDir, 'arctic.db')}* to another directory, and run setup again.`,
    );
  host.did(`moved the event log of this host's own cluster to ${await moveLog(host)}`);
}

/**
 * An agent that ran while an image was built has left its keys in every clone. The host has no peers, so nobody knows those keys.
 * An agent that somebody has started by hand keeps them.
 */
export async function renewKeys(
  host: Host,
  state: Readonly<Record<'isRunning' | 'isBootstrapped' | 'hasOwnCertificate', boolean>>,
): Promise<void> {
  const isStopped = await stopAgent(host);
  // At a boot, the unit may still be starting.
  if (!isStopped && host.unit && unitIsEnabled()) await systemctl('stop', UNIT_NAME);
  if ((state.isRunning && !isStopped) || !existsSync(join(host.dataDir, 'peer.key'))) return;
  const aside = await moveLog(host);
  if (state.hasOwnCertificate)
    for (const path of Object.values(ownCertificatePaths(host.configDir))) rmSync(path, { force: true });
  if (!state.isBootstrapped) rmSync(aside, { recursive: true });
  host.did(
    `discarded the keys that this host may share with its clones${state.isBootstrapped ? `, and moved its event log to ${aside}` : ''}`,
  );
}

/** Gives the directory that has the log and the key now. */
async function moveLog({ context, dataDir, configDir }: Host): Promise<string> {
  const { lockLog } = await import('../../events/log/lock.ts');
  (await import('../../src/identity/take-back.ts')).takeBack({ dataDir, configDir });
  const lock = lockLog(join(dataDir, 'arctic.db'));
  const time = new Date(context.clock.now()).toISOString().replaceAll(/[:.]/g, '-');
  const aside = join(dataDir, `before-setup-${time}`);
  try {
    mkdirSync(aside, { mode: 0o700 });
    // The key goes last: the agent does not start with a log whose key is missing.
    for (const name of LOG_FILES.toReversed())
      if (existsSync(join(dataDir, name))) renameSync(join(dataDir, name), join(aside, name));
  } finally {
    lock.release();
  }
  return aside;
}
