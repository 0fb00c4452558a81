/** The rest of `arctic restore` on a new machine: the unit, and a credential for its operator. */
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SETTING_NAMES } from '../../src/settings.ts';
import type { Context } from '../context.ts';
import { Refusal, toFailure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import type { Work } from './answers.ts';
import { recoverCredentials } from './carry-out.ts';
import { installAgent, systemctl } from './install.ts';
import { UNIT_NAME } from './unit.ts';

/** Branches retry a lost head office at least once a minute, and the host then waits for late ones. */
const CATCH_UP_MS = 150_000;
/** Each try is recorded in the log as a use of the recovery token. */
const RETRY_MS = 5_000;

export async function startRestoredUnit(context: Context): Promise<void> {
  // The unit's agent does not inherit the environment of this command.
  const settings = Object.fromEntries(
    SETTING_NAMES.flatMap((name) => (context.env[name] ? [[name, context.env[name]]] : [])),
  );
  installAgent({ root: '', settings, manPage: await context.manPage() });
  await systemctl('daemon-reload');
  await systemctl('enable', '--now', UNIT_NAME);
}

/** A credential is a change, so it can be made only after the host has caught up. Gives the text for the operator. */
export async function signInAfterRestore(
  work: Pick<Work, 'context' | 'url' | 'configDir'>,
  isRunning: boolean,
): Promise<string> {
  const { context, url, configDir } = work;
  const { clock, terminal } = context;
  const tokenFile = join(configDir, 'recovery.token');
  const flag = `--recovery-token-file ${shellWord(tokenFile)}`;
  const byHand =
    `Until you have a credential on this host, add ${flag} to each command. After the host has ` +
    `caught up, create a credential: 'arctic credentials create --update-config ${flag}'`;
  if (!isRunning) return byHand;
  const client = await context.clientFor(url);
  const identity = await client.get('/v1/cluster/identity', { open: true });
  if ((await context.config()).clusters[identity.cluster_id] !== undefined)
    return 'The command line already has a credential for this cluster.';
  for (const end = clock.monotonic() + CATCH_UP_MS; ; await sleep(RETRY_MS)) {
    try {
      await recoverCredentials(work, client, identity, hostname());
      terminal.status('');
      return "The host has caught up and accepts changes. A new credential was saved for the CLI. To check the cluster, run 'arctic status'.";
    } catch (error) {
      const isWaiting = error instanceof Refusal && error.code === 'UNAVAILABLE' && clock.monotonic() < end;
      terminal.status(
        isWaiting ? 'waiting for the members to connect (Ctrl-C leaves the agent running) ...' : '',
      );
      if (!isWaiting) return `${toFailure(error).message} ${byHand}`;
    }
  }
}
