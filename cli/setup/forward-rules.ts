/** Sets whether this host's forward rules decide on carried TCP. */
import type { Peer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { patiently } from '../compose/patience.ts';
import { shellWord } from '../output/shell-word.ts';
import type { Work } from './answers.ts';
import type { World } from './world.ts';

type Value = NonNullable<Peer['forward_rules']>;

/** Gives the equivalent command, if it has changed the setting. */
export async function setForwardRules(
  { context, did }: Work,
  client: Client,
  value: Value,
): Promise<readonly string[]> {
  const self = (await client.list('/v1/peers', 'peers')).find(({ is_local }) => is_local);
  if (self === undefined || (self.forward_rules ?? 'skip') === value) return [];
  await patiently(context.clock, () =>
    client.put('/v1/peers/self/forward-rules', { body: { forward_rules: value } }),
  );
  did(
    value === 'apply'
      ? "made this host's forward rules apply to TCP"
      : "let TCP skip this host's forward rules",
  );
  return [`arctic peers update ${shellWord(self.name)} --forward-rules ${value}`];
}

/** Only the flag changes a host that has carried traffic before. A new host has `apply` already, unless a member of 1.11 has limited it. */
export async function chooseForwardRules(
  work: Work,
  { input }: World,
  client: Client,
  isNew: boolean,
): Promise<readonly string[]> {
  const value = (input.text('forward-rules') as Value | undefined) ?? (isNew && 'apply');
  return value ? setForwardRules(work, client, value) : [];
}
