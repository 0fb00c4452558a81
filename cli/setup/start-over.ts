/** The way out for a host that was bootstrapped with the wrong license: it begins again with an empty event log. */

import { existsSync, mkdirSync, readFileSync, renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { accountOver } from '../../events/log/owner.ts';
import { configurationFailure } from '../failure.ts';
import type { Work } from './answers.ts';
import { backgroundLog, untilTrue } from './background.ts';
import { systemctl, unitIsActive } from './install.ts';
import { UNIT_NAME } from './unit.ts';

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

/** Stops the agent, and moves its log and key to a directory beside them. */
export async function setLogAside({ context, dataDir, configDir, unit, did }: Work): Promise<void> {
  if (backgroundAgent(dataDir) !== undefined) await stopBackgroundAgent(dataDir);
  else if (unit && (await unitIsActive())) await systemctl('stop', UNIT_NAME);
  else
    throw configurationFailure(
      `setup did not start this agent and cannot stop it. Stop the agent yourself, move the files ${join(dataDir, 'arctic.db')}* to another directory, and run setup again.`,
    );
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
  did(`moved the event log of this host's own cluster to ${aside}`);
}
