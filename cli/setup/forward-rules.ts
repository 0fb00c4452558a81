/** Chooses and sets whether this host's forward rules decide on carried TCP. */
import type { Peer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { patiently } from '../compose/patience.ts';
import { Failure, Refusal, toFailure } from '../failure.ts';
import { fold } from '../output/output.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import type { Plan, Work } from './answers.ts';
import { readSites } from './carry-out.ts';
import type { World } from './world.ts';

type Value = NonNullable<Peer['forward_rules']>;

/** Gives the equivalent command, if it has changed the setting. */
async function setForwardRules(
  { context, did }: Work,
  client: Client,
  value: Value,
): Promise<readonly string[]> {
  const self = (await client.list('/v1/peers', 'peers')).find(({ is_local }) => is_local);
  if (self === undefined || (self.forward_rules ?? 'skip') === value) return [];
  const command = `arctic peers update ${shellWord(self.name)} --forward-rules ${value}`;
  try {
    await patiently(context.clock, () =>
      client.put('/v1/peers/self/forward-rules', { body: { forward_rules: value } }),
    );
  } catch (error) {
    if (!(error instanceof Refusal) || error.status !== 404) throw error;
    throw new Failure(
      error.exit,
      `cannot set --forward-rules: this host's agent, or the full member that decides for it, is older than v1.11.0. Upgrade it, and run: ${command}`,
    );
  }
  did(
    value === 'apply'
      ? "made this host's forward rules apply to TCP"
      : "let TCP skip this host's forward rules",
  );
  return [command];
}

/** A host that joins takes the value of the peer that it replaces, else of the hub, else of the member that admitted it. */
async function inherited(client: Client, { joining }: Plan, member: string): Promise<Value | undefined> {
  const peers = await client.list('/v1/peers', 'peers');
  const model = (await readSites(client)).hub?.gateway_ids[0] ?? member;
  const old = peers.findLast(({ name, is_local }) => !is_local && name === joining?.welcome?.replaces);
  return (old ?? peers.find(({ id }) => id === model))?.forward_rules;
}

/** Only the flag changes a host that has carried traffic before. `member`: the one that this host has joined through. */
export async function chooseForwardRules(
  work: Work,
  { input, asker }: World,
  plan: Plan,
  client: Client,
  { isNew, member }: { readonly isNew: boolean; readonly member: string | undefined },
): Promise<readonly string[]> {
  const given = input.text('forward-rules') as Value | undefined;
  if (given !== undefined) return setForwardRules(work, client, given);
  const usual = isNew && (member === undefined ? asker && 'apply' : await inherited(client, plan, member));
  return usual === 'apply' ? tryToApply(work, client) : [];
}

/** Setup continues after a refusal, because the operator has not asked for the setting. */
export const tryToApply = (work: Work, client: Client): Promise<readonly string[]> =>
  setForwardRules(work, client, 'apply').catch((error: unknown) => {
    const { terminal, output } = work.context;
    terminal.note(fold(printable(`Note: ${toFailure(error).message}`), output.width));
    return [];
  });
