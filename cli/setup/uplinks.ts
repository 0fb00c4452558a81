/** The uplinks of a host with several lines: the flags, the question, and the declaration. */
import { isDeepStrictEqual } from 'node:util';
import { uplinksText } from '../../events/text/uplink-text.ts';
import { type Declared, faultOfUplinks, UPLINK_FIELDS } from '../../src/vocabulary/net/uplinks.ts';
import type { Client } from '../client/client.ts';
import type { Work } from './answers.ts';
import type { Asker } from './ask.ts';
import { peersOf } from './carry-out.ts';
import { refuseFlag, type World } from './world.ts';

export function flaggedUplinks({ input }: World): Declared | undefined {
  const [uplinks, standby_uplinks] = [input.list('uplinks'), input.list('standby-uplinks')];
  if ((uplinks ?? standby_uplinks) === undefined) return undefined;
  const declared = { uplinks: uplinks ?? [], standby_uplinks: standby_uplinks ?? [] };
  const found = faultOfUplinks(declared);
  return found === undefined ? declared : refuseFlag(found.field.replace('_', '-'), `${found.fault}.`);
}

export async function askUplinks({ lines }: World, asker: Asker): Promise<Declared> {
  const choice = await asker.choose({
    flag: 'uplinks',
    message: 'Is one of the uplinks metered?',
    help: `This host has ${lines.length} uplinks: ${lines.join(', ')}. Arctic can combine their bandwidth and fail over between them. A metered uplink is kept as a standby uplink.`,
    choices: [
      { name: 'no: use them together', value: '*' },
      ...lines
        .toReversed()
        .map((name) => ({ name: `${name} is metered: use it only when the others fail`, value: name })),
      { name: "use only the host's default route", value: '' },
    ],
  });
  const used = choice === '' ? [] : lines;
  return {
    uplinks: used.filter((name) => name !== choice),
    standby_uplinks: used.filter((name) => name === choice),
  };
}

export async function declareUplinks({ did }: Work, client: Client, declared: Declared): Promise<void> {
  const self = (await peersOf(client)).find(({ is_local }) => is_local);
  if (
    self === undefined ||
    UPLINK_FIELDS.every((field) => isDeepStrictEqual(self[field] ?? [], declared[field]))
  )
    return;
  const { version } = await client.put(`/v1/peers/${self.id}`, { body: declared });
  // The flags may spell a gateway in another way.
  if (version !== self.version) did(`set the uplinks of this peer to ${uplinksText(declared)}`);
}
