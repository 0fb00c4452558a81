/** Stops an upgrade from 1.x where a safe default could cut traffic, until the operator has chosen. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { LogReader } from '../../events/log/contract.ts';
import type { OldDefault, OldDefaultsInput } from '../../src/host/contract.ts';
import type { AgentSettings } from '../config/agent-settings.ts';
import { configurationFailure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { upgradeBreaks } from './upgrade-breaks.ts';

/** A file, because neither apt nor the CLI of 1.11 can pass a flag on. */
const KEEP_FILE = 'keep-old-defaults';

/** The same for the changes that have no setting. */
const ACCEPT_FILE = 'accept-breaks';

type Inspect = (
  input: OldDefaultsInput & { readonly log: Pick<LogReader, 'meta'> },
) => Promise<{ readonly found: readonly OldDefault[]; readonly strayFlow: string | undefined }>;

function choiceText({ field, name, risk }: OldDefault): string {
  return field === 'on_failure'
    ? `Service ${name} is bypassed, NOT encrypted, in an outage. That may work today, because ${risk}. To reject its traffic instead:\n  arctic services update ${shellWord(name)} --on-failure reject`
    : `Carried TCP skips the forward rules of ${name}. With them it may stop, because ${risk}. Review them with 'arctic doctor'. To apply them:\n  arctic peers update ${shellWord(name)} --forward-rules apply`;
}

/** Reads the agent's log without changing it. @throws Failure */
export async function requireChosenDefaults(
  version: string,
  { dataDir, configDir, settings }: AgentSettings,
  inspect: Inspect,
): Promise<void> {
  const [keepFile, acceptFile] = [join(configDir, KEEP_FILE), join(configDir, ACCEPT_FILE)];
  if (settings === undefined) return;
  const { openLogReader } = await import('../../events/log/log.ts');
  const { foldAt } = await import('../../projections/history/past.ts');
  const log = openLogReader({ path: join(dataDir, 'arctic.db'), verify: 'tail' });
  try {
    if (log.meta?.get('safe_defaults') !== undefined) return;
    const { fold: views } = await foldAt(log, { position: log.head });
    const ports = { api: settings.apiPort, carrier: settings.tproxyPort, tunnel: settings.tunnelPort };
    const { found, strayFlow } = await inspect({
      log,
      views,
      ports,
      parentInterface: settings.parentInterface,
    });
    const open = existsSync(keepFile) ? [] : found.filter(({ risk }) => risk !== undefined);
    const hasCertificate = settings.tls !== undefined;
    const breaks = existsSync(acceptFile)
      ? []
      : upgradeBreaks({ log, views, now: Date.now(), hasCertificate, strayFlow });
    if (open.length + breaks.length === 0) return;
    throw configurationFailure(
      [
        `${version} needs your choice, because a safe default could cut traffic on this host. The agent was not stopped.`,
        ...breaks,
        ...(breaks.length > 0
          ? [`Once you have dealt with these changes:\n  touch ${shellWord(acceptFile)}`]
          : []),
        ...open.map(choiceText),
        ...(open.length > 0 ? [`To keep the present behavior instead:\n  touch ${shellWord(keepFile)}`] : []),
        'Then upgrade again.',
      ].join('\n'),
    );
  } finally {
    log.close();
  }
}
