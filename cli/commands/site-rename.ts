import { EXIT } from '../../src/vocabulary/errors.ts';
import { pick } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { rememberPeers } from '../config/known-peers.ts';
import { mayChange } from '../effect/preview.ts';
import { printable } from '../output/terminal.ts';

/** A hub has two services for each branch. */
const MAX_SERVICES_SHOWN = 6;

export const rename: Run = async (context, input) => {
  const client = await context.client();
  async function readNames() {
    const { sites } = await client.get('/v1/sites');
    const byId = (rows: readonly { id: string; name: string }[]) =>
      new Map(rows.map(({ id, name }) => [id, name]));
    return {
      sites,
      gateways: byId(sites.flatMap(({ gateways }) => gateways)),
      services: byId(sites.flatMap(({ services }) => services)),
    };
  }
  const before = await readNames();
  const id = pick('site', input.arg(0), before.sites);
  const body = { name: input.arg(1), rename_parts: true };
  const change = { method: 'PUT', path: `/v1/sites/${id}`, body } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const site = await client.put(change.path, change);
  const after = await readNames();
  const [gateways = [], services = []] = (['gateways', 'services'] as const).map((kind) =>
    [...after[kind]].flatMap(([key, name]) => {
      const old = before[kind].get(key) ?? name;
      return old === name ? [] : `${old} is now ${name}.`;
    }),
  );
  // `--peer NAME` looks the name up in the configuration.
  if (gateways.length > 0) await rememberPeers(context, client, await client.list('/v1/peers', 'peers'));
  const more = services.length - MAX_SERVICES_SHOWN;
  const lines = [
    `Site ${before.sites.find((one) => one.id === id)?.name} is now ${site.name}.`,
    ...gateways.map((text) => `  Gateway ${text}`),
    ...services.slice(0, MAX_SERVICES_SHOWN).map((text) => `  Service ${text}`),
    ...(more > 0 ? [`  ${more} more ${more === 1 ? 'service has' : 'services have'} the new name.`] : []),
  ];
  await context.output.either(site, () => lines.map((line) => `${printable(line)}\n`).join(''));
  return EXIT.success;
};
