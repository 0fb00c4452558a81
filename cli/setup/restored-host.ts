/** The rest of `arctic restore` on a new machine: the unit, and a credential for its operator. */
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { bootstrapName } from '../../events/text/describe.ts';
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

/**
 * Names the new credential after the old machine's, whose secret is still on that machine's disk. Operators may have copied that secret
 * for their scripts, so only a person revokes it.
 */
async function replaceOldCredentials(
  { context, url }: Pick<Work, 'context' | 'url'>,
  peerId: string,
): Promise<string> {
  const { terminal } = context;
  const client = await context.clientFor(url);
  const { clusters, current_cluster } = await context.config();
  const own = clusters[current_cluster ?? '']?.client_id;
  const base = bootstrapName((await client.get(`/v1/peers/${peerId}`)).name);
  const all = await client.list('/v1/credentials', 'credentials');
  const old = all.filter(({ name }) => name === base || name?.replace(/-\d+$/, '') === base);
  // The number rises with each restore, so that the history tells the machines apart.
  const number = Math.max(1, ...old.map(({ name }) => Number(name?.slice(base.length + 1)))) + 1;
  const name = `${base}-${number}`;
  await client.put(`/v1/credentials/${own}`, { body: { name } });
  const said = [`Its name is ${name}.`];
  for (const one of old) {
    const question = `The old machine had the credential ${one.name}. Revoke it? Any script that uses it loses access. [Y/n] `;
    if (terminal.canAsk && /^(y|yes|)$/i.test((await terminal.ask(question))?.trim() ?? 'no')) {
      await client.delete(`/v1/credentials/${one.client_id}`);
      said.push(`${one.name} was revoked.`);
    } else
      said.push(
        `The old machine's credential is still valid. Unless you use it elsewhere, run 'arctic credentials revoke ${shellWord(one.name ?? '')}'.`,
      );
  }
  return said.join(' ');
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
    `caught up, create a credential: 'arctic credentials create --name NAME --update-config ${flag}'. ` +
    "Then revoke the old machine's credential, which 'arctic credentials list' shows.";
  if (!isRunning) return byHand;
  const client = await context.clientFor(url);
  const identity = await client.get('/v1/cluster/identity', { open: true });
  if ((await context.config()).clusters[identity.cluster_id] !== undefined)
    return 'The command line already has a credential for this cluster.';
  for (const end = clock.monotonic() + CATCH_UP_MS; ; await sleep(RETRY_MS)) {
    try {
      await recoverCredentials(work, client, identity, hostname());
      terminal.status('');
      const outcome = await replaceOldCredentials(work, identity.peer_id).catch(
        (error: unknown) =>
          `${toFailure(error).message} To name it and to revoke the old machine's, see 'arctic credentials list'.`,
      );
      return `The host has caught up and accepts changes. A new credential was saved for the CLI. ${outcome} To check the cluster, run 'arctic status'.`;
    } catch (error) {
      const isWaiting = error instanceof Refusal && error.code === 'UNAVAILABLE' && clock.monotonic() < end;
      terminal.status(
        isWaiting ? 'waiting for the members to connect (Ctrl-C leaves the agent running) ...' : '',
      );
      if (!isWaiting) return `${toFailure(error).message} ${byHand}`;
    }
  }
}
