import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Run } from '../command.ts';
import { requireAgentSettings } from '../config/agent-settings.ts';
import { makeBackup } from '../files/backup-archive.ts';
import { withProgress } from '../output/progress.ts';

/** Needs the files of the agent, so it runs on its host, as root; the agent may go on. */
export const backup: Run = async (context, input) => {
  const file = resolve(input.arg(0));
  const { dataDir, configDir, settings } = requireAgentSettings(context.env, context.terminal.note);
  if (existsSync(file)) await context.confirm(`Replace ${file}?`);
  const source = {
    dataDir,
    configDir,
    tls: settings.tls,
    version: context.version,
    now: context.clock.now(),
  };
  const manifest = await withProgress(context, 'copying the event log', (report) =>
    makeBackup(file, source, report),
  );
  const { files, ...shown } = manifest;
  await context.output.fields({ file, ...shown, files: files.map(({ name }) => name) }, [
    ['Backup', file],
    ['Peer', manifest.peer_id],
    ['Events', String(manifest.head)],
    ['Holds', files.map(({ name }) => name).join(', ')],
  ]);
  context.terminal.note("The backup contains this peer's private key. Store it securely.");
  return EXIT.success;
};
