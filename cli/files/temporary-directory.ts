import { accessSync, constants } from 'node:fs';
import { tmpdir } from 'node:os';

function isWritable(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/**
 * A read-only root, as in a container, may have no writable /tmp. Temporary files then go to the agent's volume.
 * SQLite reads TMPDIR once, so call this before any database is opened.
 */
export async function chooseTemporaryDirectory(env: NodeJS.ProcessEnv): Promise<void> {
  if (isWritable(tmpdir())) return;
  const [{ readAgentSettings }, { scratchPlace }] = await Promise.all([
    import('../config/agent-settings.ts'),
    import('./backup-archive.ts'),
  ]);
  process.env['TMPDIR'] = scratchPlace(readAgentSettings(env).dataDir);
}
