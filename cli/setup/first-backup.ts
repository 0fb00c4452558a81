/** The backup that `arctic setup` writes on the first host of a cluster. However old, it is enough to restore that host. */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { asRoot } from '../../src/vocabulary/remedy.ts';
import { readAgentSettings } from '../config/agent-settings.ts';
import { toFailure } from '../failure.ts';
import { makeBackup } from '../files/backup-archive.ts';
import { hasBackup } from '../files/backup-mark.ts';
import type { Issued, Work } from './answers.ts';
import type { Paragraph } from './verdict.ts';

/** Gives the sentence for the last screen; undefined if an earlier setup has dealt with the backup, or it lies beside a new root key. */
export async function writeFirstBackup(
  { context, dataDir, configDir, did }: Work,
  peer: string,
  issued: Issued | undefined,
  rootDirectory: string,
): Promise<Paragraph | undefined> {
  const directory = issued?.directory ?? rootDirectory;
  // A file of that name may be the only backup of an earlier cluster.
  const usual = join(directory, 'first-backup.tar.gz');
  const other = join(directory, `first-backup-${peer}.tar.gz`);
  if (hasBackup(dataDir, peer)) return undefined;
  const file = existsSync(usual) ? other : usual;
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const tls = readAgentSettings(context.env).settings?.tls;
    await makeBackup(
      file,
      { dataDir, configDir, tls, version: context.version, now: context.clock.now() },
      () => {},
    );
  } catch (error) {
    return {
      label: '',
      steps: [
        asRoot(
          `Warning: the first backup failed: ${toFailure(error).message} Run 'arctic backup FILE', and store the file offline.`,
          'arctic backup FILE',
        ),
      ],
    };
  }
  did(`wrote the backup ${file}`, 'detail');
  return issued
    ? undefined
    : `This backup restores this host if it is lost. Keep it secret, and store a copy offline: ${file}`;
}
