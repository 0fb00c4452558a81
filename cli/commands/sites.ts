import { EXIT } from '../../events/errors.ts';
import type { Answer } from '../answers.ts';
import { accessRulesOf } from '../client/access-support.ts';
import type { Client } from '../client/client.ts';
import { peerId, pick } from '../client/resolve.ts';
import { requireSites } from '../client/site-support.ts';
import type { Run } from '../command.ts';
import { rememberNames } from '../config/known-names.ts';
import type { Context } from '../context.ts';
import { mayChange } from '../effect/preview.ts';
import { usageFailure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';
import { siteDeletionNotes } from '../text/access-changes.ts';

type Sites = Answer<'GET /v1/sites'>;
type Site = Sites['sites'][number];

const readSites = (client: Client): Promise<Sites> =>
  requireSites(client).then(() => client.get('/v1/sites'));

async function findSite(client: Client, wanted: string): Promise<Site> {
  const { sites } = await readSites(client);
  const id = pick('site', wanted, sites);
  return sites.find((site) => site.id === id) as Site;
}

const gatewaysText = ({ gateways }: Site): string =>
  gateways
    .map(({ name, is_reachable, is_active }) =>
      gateways.length > 1 && (is_active || !is_reachable)
        ? `${name} (${is_reachable ? 'active' : 'down'})`
        : name,
    )
    .join(', ') || '-';

const stateText = ({ state }: Site): string => state.replace('_', ' ');

const layoutText = ({ layout }: Sites): string =>
  layout === null
    ? 'The sites are not connected.'
    : printable(
        layout.branches_reach === 'all'
          ? `Branches reach each other through ${layout.hub}.`
          : `Branches reach only ${layout.hub}.`,
      );

export const list: Run = async (context) => {
  const answer = await readSites(await context.client());
  rememberNames(
    context.configPath,
    'site',
    answer.sites.map(({ name }) => name),
  );
  await context.output.table(
    answer.sites,
    [
      { title: 'NAME', value: ({ name, is_hub }) => (is_hub ? `${name} (hub)` : name) },
      {
        title: 'STATE',
        value: stateText,
        paint: (state, style) => (state === 'connected' ? style.green(state) : style.red(state)),
      },
      { title: 'GATEWAYS', value: gatewaysText },
      { title: 'NETWORKS', value: ({ networks }) => networks.join(',') },
    ],
    'No sites.',
  );
  if (answer.layout?.branches_reach === 'hub') context.terminal.note(layoutText(answer));
  return EXIT.success;
};

async function settingsOf(client: Client, input: Input, gateways = input.list('gateways')) {
  const address = input.text('shared-address');
  return {
    networks: input.list('networks'),
    gateway_ids: gateways && (await Promise.all(gateways.map((peer) => peerId(peer, client)))),
    shared_address: address === 'none' ? null : address,
  };
}

const show = ({ output }: Context, site: Site) =>
  output.fields(site, [
    ['Site', site.name],
    ['Networks', site.networks.join(', ')],
    ['Gateways', gatewaysText(site)],
    ...(site.shared_address === null ? [] : [['Shared Address', site.shared_address] as const]),
    ...(site.services.length === 0
      ? []
      : [['Services', site.services.map(({ name }) => name).join(', ')] as const]),
    ['State', stateText(site)],
  ]);

export const create: Run = async (context, input) => {
  const client = await context.client();
  const name = input.arg(0);
  const { layout } = await readSites(client);
  const gateways = input.list('gateways');
  if (gateways === undefined && !(await client.list('/v1/peers', 'peers')).some((peer) => peer.name === name))
    throw usageFailure(`no peer is named '${name}'. Name the site's gateway with --gateways PEER.`);
  const body = {
    name,
    ...(await settingsOf(client, input, gateways ?? [name])),
    covers: input.list('covers'),
  };
  const change = { method: 'POST', path: '/v1/sites', body } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  await show(context, await client.post(change.path, change));
  if (layout === null)
    context.terminal.note("Note: to carry traffic between the sites, run 'arctic sites connect'.");
  return EXIT.success;
};

export const update: Run = async (context, input) => {
  const client = await context.client();
  const settings = {
    name: input.text('name'),
    add_networks: input.list('add-networks'),
    remove_networks: input.list('remove-networks'),
    ...(await settingsOf(client, input)),
  };
  if (Object.values(settings).every((value) => value === undefined))
    throw usageFailure(
      'nothing to change; give --add-networks, --remove-networks, --networks, --gateways, --shared-address or --name.',
    );
  const { id } = await findSite(client, input.arg(0));
  const change = {
    method: 'PUT',
    path: `/v1/sites/${id}`,
    body: { ...settings, covers: input.list('covers') },
  } as const;
  if (await mayChange(context, input, client, change))
    await show(context, await client.put(change.path, change));
  return EXIT.success;
};

export const remove: Run = async (context, input) => {
  const client = await context.client();
  const site = await findSite(client, input.arg(0));
  const { id, name, gateways } = site;
  const change = {
    method: 'DELETE',
    path: `/v1/sites/${id}`,
    question: printable(`Delete site ${name} and its routes?`),
  } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const rules = await accessRulesOf(client);
  await client.delete(change.path);
  await context.output.either({ deleted: id }, () => `Site ${printable(name)} deleted.\n`);
  for (const note of siteDeletionNotes(site, rules, await accessRulesOf(client)))
    context.terminal.note(printable(note));
  for (const peer of gateways)
    context.terminal.note(
      printable(
        `Note: ${peer.name} is still a member. To remove it, run: arctic peers delete ${shellWord(peer.name)}`,
      ),
    );
  return EXIT.success;
};

async function setLayout(context: Context, input: Input, body: object, question?: string): Promise<number> {
  const client = await context.client();
  await requireSites(client);
  const change = { method: 'POST', path: '/v1/sites/connect', body, ...(question && { question }) } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const answer = await client.post(change.path, change);
  const names = printable(answer.sites.map(({ name }) => name).join(', '));
  await context.output.either(
    answer,
    () => `${answer.layout ? `Connected sites: ${names}.\n` : ''}${layoutText(answer)}\n`,
  );
  return EXIT.success;
}

export const connect: Run = (context, input) => {
  const body = {
    hub: input.text('hub'),
    branches_reach: input.text('branches-reach'),
    adopt: input.flag('adopt'),
  };
  return setLayout(
    context,
    input,
    body,
    body.adopt ? 'Make sites of the peers with client networks, and connect them?' : undefined,
  );
};

export const disconnect: Run = (context, input) =>
  setLayout(context, input, { hub: null }, 'Disconnect all sites?');

/** After the removal of a peer. An older agent has no sites. */
export async function noteVacantSites(context: Context, client: Client): Promise<void> {
  const { sites = [] } = (await client.get('/v1/sites').catch(() => undefined)) ?? {};
  for (const { name } of sites.filter(({ state }) => state === 'no_gateway'))
    context.terminal.note(
      `Note: site ${printable(name)} has no gateway. It keeps its routes, so that its traffic stays blocked.\n` +
        `  To remove the site: arctic sites delete ${printable(shellWord(name))}\n` +
        `  To add a gateway:   arctic peers invite --site ${printable(shellWord(name))}`,
    );
}
