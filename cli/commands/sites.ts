import { namedExits } from '../../projections/desired/relevant.ts';
import { linkedWith } from '../../projections/sites/layout.ts';
import { spelledNetworks } from '../../projections/sites/mappings.ts';
import type { SiteLayout } from '../../projections/views.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { ADDED_SITE_SETTINGS, LIST_EDITS, SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import { ruleNumbersText } from '../../src/vocabulary/text/access-text.ts';
import { itemsOf } from '../../src/vocabulary/text/list.ts';
import type { Answer } from '../answers.ts';
import { accessRulesOf } from '../client/access-support.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { peerId, pick } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { rememberNames } from '../config/known-names.ts';
import type { Context } from '../context.ts';
import { mayChange } from '../effect/preview.ts';
import { usageFailure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';
import { flagValues, nothingToChange } from '../parse/setting-flags.ts';
import { siteDeletionNotes, ungroupedNotes } from '../text/access-changes.ts';
import { pairText } from '../text/ways.ts';
import { revokedLine, warnOfKept } from './replace.ts';
import { noteHiddenStandby } from './site-links.ts';

type Sites = Answer<'GET /v1/sites'>;
type Site = Sites['sites'][number];

/** The mapped networks stand among the site's networks. */
const OWN_COLUMNS = ADDED_SITE_SETTINGS.filter(({ field }) => field !== 'mapped_networks');

const readSites = (client: Client): Promise<Sites> => client.get('/v1/sites');

async function findSite(client: Client, wanted: string) {
  const answer = await readSites(client);
  const [{ sites }, blocked] = [answer, blockedIn(answer)];
  const id = pick('site', wanted, sites);
  return { ...(sites.find((site) => site.id === id) as Site), blocked };
}

const gatewaysText = ({ gateways }: Site): string =>
  gateways
    .map(({ name, is_reachable, is_active }) =>
      gateways.length > 1 && (is_active || !is_reachable)
        ? `${name} (${is_reachable ? 'active' : 'down'})`
        : name,
    )
    .join(', ') || '-';

function linkedNames({ layout, sites }: Sites, site: Site): readonly string[] {
  const linked: readonly string[] = linkedWith(layout as SiteLayout | null, site.id);
  return sites.flatMap(({ id, name }) => (linked.includes(id) ? name : []));
}

const stateText = ({ state }: Site): string => state.replace('_', ' ');

const layoutText = ({ layout }: Sites): string =>
  layout === null
    ? 'The sites are not connected.'
    : printable(
        (layout.branches_reach === 'all'
          ? layout.direct_paths === 'auto'
            ? `Branches reach each other on a direct path, or else through ${layout.hub}.`
            : `Branches reach each other through ${layout.hub}. Direct paths are off.`
          : `Branches reach only ${layout.hub}${layout.standby_hub ? ' and the standby hub' : ''}.`) +
          (layout.standby_hub ? ` The standby hub is ${layout.standby_hub}.` : ''),
      );

const blockedIn = ({
  blocked_networks,
  remembered_networks = [],
}: Sites): readonly { readonly cidr: string; readonly site?: string; readonly packets: number | null }[] => [
  ...blocked_networks,
  ...remembered_networks,
];

/** @param known the networks that were blocked before the command */
function noteBlocked({ terminal }: Context, sites: Sites, known: readonly { readonly cidr: string }[] = []) {
  const fresh = blockedIn(sites).filter(({ cidr }) => !known.some((one) => one.cidr === cidr));
  if (fresh.length === 0) return;
  const lines = fresh.map(
    ({ cidr, site, packets }) =>
      `  ${cidr}${site ? `, formerly at ${printable(site)}` : ''}${packets ? `: ${packets} packet${packets === 1 ? '' : 's'} blocked on this host` : ''}`,
  );
  terminal.note(
    [
      'The gateways block these networks from their default routes:',
      ...lines,
      `To end that, run: arctic sites release ${fresh.length === 1 ? fresh[0]?.cidr : 'CIDR'}`,
    ].join('\n'),
  );
}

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
      {
        title: 'NAME',
        value: ({ id, name, is_hub }) =>
          is_hub ? `${name} (hub)` : id === answer.layout?.standby_hub_id ? `${name} (standby hub)` : name,
      },
      {
        title: 'STATE',
        value: stateText,
        paint: (state, style) =>
          style[state === 'connected' ? 'green' : state === 'waiting' ? 'dim' : 'red'](state),
      },
      { title: 'GATEWAYS', value: gatewaysText },
      { title: 'NETWORKS', value: (site) => spelledNetworks(site).join(',') },
      ...(answer.layout?.links
        ? [{ title: 'LINKS', value: (site: Site) => linkedNames(answer, site).join(',') || '-' }]
        : []),
      ...OWN_COLUMNS.filter(({ field }) => answer.sites.some((site) => field in site)).map(
        ({ title, field }) => ({
          title: title.toUpperCase(),
          value: (site: Site) => String(site[field] ?? '-'),
        }),
      ),
    ],
    'No sites.',
  );
  if (answer.layout?.branches_reach === 'hub' || answer.layout?.direct_paths === 'off')
    context.terminal.note(layoutText(answer));
  noteBlocked(context, answer);
  return EXIT.success;
};

async function settingsOf(client: Client, input: Input, gateways = input.list('gateways')) {
  const address = input.text('shared-address');
  return {
    ...flagValues(ADDED_SITE_SETTINGS, input),
    networks: input.list('networks'),
    as: input.text('as'),
    gateway_ids: gateways && (await Promise.all(gateways.map((peer) => peerId(peer, client)))),
    shared_address: address === 'none' ? null : address,
  };
}

const show = ({ output }: Context, site: Answer<'GET /v1/sites/:id'>) =>
  output.fields(site, [
    ['Site', site.name],
    ['Networks', spelledNetworks(site).join(', ')],
    ...OWN_COLUMNS.flatMap(({ title, field }) =>
      field in site ? [[title, [site[field]].flat().join(', ')] as const] : [],
    ),
    ['Gateways', gatewaysText(site)],
    ...(site.shared_address === null ? [] : [['Shared Address', site.shared_address] as const]),
    ...(site.services.length === 0
      ? []
      : [['Connections', site.services.map(({ name }) => name).join(', ')] as const]),
    ['State', stateText(site)],
    ...(site.ways ?? []).map((one) => ['Traffic', pairText(one)] as const),
  ]);

export const get: Run = async (context, input) => {
  const client = await context.client();
  const answer = await readSites(client);
  await show(context, await client.get(`/v1/sites/${pick('site', input.arg(0), answer.sites)}`));
  context.terminal.note(layoutText(answer));
  return EXIT.success;
};

/** Only the firewall of the host that answers is known. */
async function noteInternet({ terminal }: Context, client: Client, site: Site): Promise<void> {
  const denies = (await accessRulesOf(client)).flatMap(({ id, action, log_only, from, to }) =>
    id !== null &&
    action !== 'allow' &&
    !log_only &&
    to.includes('all') &&
    from.some((end) => ['all', 'branches', site.id].includes(end))
      ? id
      : [],
  );
  if (denies.length > 0)
    terminal.note(
      printable(
        `Warning: the internet traffic of ${site.name} now crosses Arctic, so it is refused by ${ruleNumbersText(denies)} unless you allow it: arctic access allow --from ${shellWord(site.name)} --to internet`,
      ),
    );
  const { conditions } = await client.get('/v1/cluster/status');
  const found = conditions.filter(({ code }) => code === 'host-firewall-blocks-internet');
  for (const { text, remedy } of found) terminal.note(printable(`Warning: ${text} ${remedy}`));
  if (found.length === 0)
    terminal.note(
      `Note: 'arctic status' on each gateway of the hub and of the standby hub names a firewall that drops the internet traffic of ${printable(site.name)}.`,
    );
}

async function noteSameSubnet({ terminal }: Context, client: Client, site: Site): Promise<void> {
  if (site.mapped_networks === undefined) return;
  const { conditions = [] } = (await client.get('/v1/cluster/status').catch(() => undefined)) ?? {};
  for (const { code, text, remedy } of conditions)
    if (code === 'site-same-subnet') terminal.note(printable(`Warning: ${text} ${remedy}`));
}

export const create: Run = async (context, input) => {
  const client = await context.client();
  const name = input.arg(0);
  const { layout } = await readSites(client);
  const hasPeer = async () =>
    (await client.list('/v1/peers', 'peers')).some(
      (peer) => peer.name === name && !['left', 'removed'].includes(peer.state),
    );
  const gateways = input.list('gateways') ?? ((await hasPeer()) ? [name] : []);
  if (gateways.length === 0 && input.list('networks') === undefined)
    throw usageFailure(
      `no peer is named '${name}'. Name the site's gateway with --gateways PEER, or give --networks CIDR,... to let the site wait for one.`,
    );
  const body = { name, ...(await settingsOf(client, input, gateways)), covers: input.list('covers') };
  const change = { method: 'POST', path: '/v1/sites', body } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const site = await client.post(change.path, change);
  await show(context, site);
  await noteSameSubnet(context, client, site);
  if (gateways.length === 0)
    context.terminal.note(
      printable(
        `The site waits for a gateway. To invite one, run: arctic peers invite --site ${shellWord(name)}`,
      ),
    );
  if (layout === null)
    context.terminal.note("Note: to carry traffic between the sites, run 'arctic sites connect'.");
  return EXIT.success;
};

export const update: Run = async (context, input) => {
  const client = await context.client();
  const settings = {
    name: input.text('name'),
    ...flagValues(LIST_EDITS, input),
    take_networks: input.list('take-networks'),
    ...(await settingsOf(client, input)),
  };
  if (Object.values(settings).every((value) => value === undefined))
    throw usageFailure(nothingToChange([...LIST_EDITS, ...SITE_SETTINGS]));
  const { id, blocked, groups } = await findSite(client, input.arg(0));
  const change = {
    method: 'PUT',
    path: `/v1/sites/${id}`,
    body: { ...settings, covers: input.list('covers') },
  } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const site = await client.put(change.path, change);
  await show(context, site);
  noteBlocked(context, await client.get('/v1/sites'), blocked);
  if (groups && input.list('groups'))
    for (const note of ungroupedNotes(groups, site, await accessRulesOf(client)))
      context.terminal.note(printable(note));
  await noteSameSubnet(context, client, site);
  if (input.text('internet-through') === 'hub') await noteInternet(context, client, site);
  return EXIT.success;
};

export const remove: Run = async (context, input) => {
  const client = await context.client();
  const site = await findSite(client, input.arg(0));
  const { id, name, gateways, blocked } = site;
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
  noteBlocked(context, await client.get('/v1/sites'), blocked);
  const isAtSite = (peer: string) => gateways.some((one) => one.id === peer);
  const staying = (await briefServices(client).catch(() => [])).filter((one) =>
    [one.source_peer_id, ...namedExits(one)].some(isAtSite),
  );
  for (const service of staying)
    context.terminal.note(
      printable(
        `Note: the service ${service.name} still carries traffic to or from its gateway. To end that, run: arctic services delete ${shellWord(service.name)}`,
      ),
    );
  for (const peer of gateways)
    context.terminal.note(
      printable(
        `Note: ${peer.name} is still a member. To remove it, run: arctic peers delete ${shellWord(peer.name)}`,
      ),
    );
  return EXIT.success;
};

export const close: Run = async (context, input) => {
  const client = await context.client();
  const site = await findSite(client, input.arg(0));
  const { id, name, gateways } = site;
  const hosts = gateways.map((one) => one.name).join(' and ');
  const question = printable(
    `Delete site ${name}${hosts && `, and remove the peer${gateways.length > 1 ? 's' : ''} ${hosts}`}?`,
  );
  const change = { method: 'POST', path: `/v1/sites/${id}/close`, question } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const rules = await accessRulesOf(client);
  const closed = await client.post(change.path, {});
  const text = `Site ${name} closed.${hosts && ` Removed from the cluster: ${hosts}.`}`;
  await context.output.either(closed, () => `${printable(text)}\n${revokedLine(closed)}`);
  warnOfKept(context, closed);
  for (const note of siteDeletionNotes(site, rules, await accessRulesOf(client)))
    context.terminal.note(printable(note));
  return EXIT.success;
};

export const release: Run = async (context, input) => {
  const client = await context.client();
  const networks = input.args().flatMap(itemsOf).filter(Boolean);
  const change = { method: 'POST', path: '/v1/sites/release', body: { networks } } as const;
  if (await mayChange(context, input, client, change))
    await context.output.either(
      await client.post(change.path, change),
      () =>
        `Released ${printable(networks.join(', '))}. That traffic now follows the default route, NOT encrypted.\n`,
    );
  return EXIT.success;
};

async function setLayout(
  context: Context,
  input: Input,
  body: Readonly<Record<string, unknown>>,
  question?: string,
): Promise<number> {
  const client = await context.client();
  const change = { method: 'POST', path: '/v1/sites/connect', body, ...(question && { question }) } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const answer = await client.post(change.path, change);
  const names = printable(answer.sites.map(({ name }) => name).join(', '));
  await context.output.either(
    answer,
    () => `${answer.layout ? `Connected sites: ${names}.\n` : ''}${layoutText(answer)}\n`,
  );
  if (body['standby_hub']) await noteHiddenStandby(context, client, answer);
  return EXIT.success;
}

export const connect: Run = (context, input) => {
  const standby = input.text('standby-hub');
  const body = {
    hub: input.text('hub'),
    standby_hub: standby === 'none' || standby === '' ? null : standby,
    branches_reach: input.text('branches-reach'),
    direct_paths: input.text('direct-paths'),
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

/** After the removal of a peer. A narrow credential sees no sites. */
export async function noteVacantSites(context: Context, client: Client): Promise<void> {
  const { sites = [] } = (await client.get('/v1/sites').catch(() => undefined)) ?? {};
  for (const { name } of sites.filter(({ state }) => state === 'no_gateway'))
    context.terminal.note(
      `Note: site ${printable(name)} has no gateway. It keeps its routes, so that its traffic stays blocked.\n` +
        `  To remove the site: arctic sites delete ${printable(shellWord(name))}\n` +
        `  To add a gateway:   arctic peers invite --site ${printable(shellWord(name))}\n` +
        '  To undo the removal: arctic peers add HOST:PORT',
    );
}
