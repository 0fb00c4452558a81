import { paceText } from '../../events/text/throughput.ts';
import { statusText } from '../../projections/verdict/words.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { BriefService, Service } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { noteLookalike, peerId, peerNames, serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { rememberNames } from '../config/known-names.ts';
import type { Context } from '../context.ts';
import { mayChange } from '../effect/preview.ts';
import { usageFailure } from '../failure.ts';
import { show, showTime } from '../fields.ts';
import { askEntries, type Checked } from '../members/entry-states.ts';
import { idColumn } from '../output/id-column.ts';
import { type Column, fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { flagLetters, givenSettings, settingLines } from '../parse/service-settings.ts';
import { lockNotes } from '../text/lock-notes.ts';
import { oppositeNotes } from '../text/opposite-notes.ts';
import { paintStatus, readStatus, verdictLine } from '../text/service-status.ts';
import { flowEffect, routeColumns } from './routes.ts';

type Names = ReadonlyMap<string, string>;

const nameOf = (names: Names, row: BriefService, field: keyof BriefService): string =>
  names.get(show(row, field)) ?? show(row, field);

const columns = (rows: readonly BriefService[], names: Names): readonly Column<Checked<BriefService>>[] => [
  idColumn(rows),
  { title: 'NAME', value: (row) => show(row, 'name'), shrinkTo: 4 },
  { title: 'SOURCE', value: (row) => nameOf(names, row, 'source_peer_id'), shrinkTo: 6 },
  { title: 'TARGET', value: (row) => nameOf(names, row, 'target_peer_id'), shrinkTo: 6 },
  { title: 'TRANSPORT', value: (row) => show(row, 'transport_type') },
  { title: 'FLAGS', value: flagLetters },
  { title: 'STATUS', value: (row) => statusText(row.verdict.status), paint: paintStatus },
];

export const list: Run = async (context, input) => {
  const client = await context.client();
  const source = input.text('source-peer');
  const target = input.text('target-peer');
  const query = {
    source_peer_id: source === undefined ? undefined : await peerId(source, client),
    target_peer_id: target === undefined ? undefined : await peerId(target, client),
    requires_interface: input.toggle('requires-interface'),
  };
  const all = await (context.output.format === 'table'
    ? briefServices(client, query)
    : client.list('/v1/services', 'services', query));
  const rows = input.toggle('all') ? all : all.filter(({ connects }) => connects === undefined);
  if (source === undefined && target === undefined && input.toggle('requires-interface') === undefined)
    rememberNames(
      context.configPath,
      'service',
      all.map((row) => show(row, 'name')),
    );
  const checked = await askEntries<BriefService>(context, client, rows);
  await context.output.table(checked.rows, columns(rows, checked.names), 'No services.');
  if (rows.length < all.length && context.output.format === 'table')
    context.terminal.note("For the connections between sites, run 'arctic sites list', or add --all.");
  return EXIT.success;
};

/** ` (why)` on the line of its state where it fits, else below it. */
function reasonText(reason: string, columns: number | undefined, before: number): string {
  if (reason === '') return '';
  const text = `(${reason})`;
  if (columns === undefined || before + text.length + 5 <= columns) return ` ${text}`;
  return `\n${fold(text, columns, '    ')}`;
}

/** Only the source peer knows; elsewhere there is no such line. */
function carriedBy(row: Service): readonly (readonly [string, string])[] {
  const now = row.carried_by;
  if (!now || row.unreachable) return [];
  return [
    ['Carried By', `${show(now, 'transport')}: ${show(now, 'reason')}`],
    ...(now.download ? [['Download', paceText(now.download)] as const] : []),
    ...(now.upload ? [['Upload', paceText(now.upload)] as const] : []),
  ];
}

/** For a service with fallbacks, as its source knows it. */
function exitsInUse(
  { carried_by: tcp, tunnel, unreachable, target_peer_id }: Service,
  names: Names,
): readonly (readonly [string, string])[] {
  if (tcp?.peer_id === undefined || unreachable) return [];
  const name = (id: string): string => names.get(id) ?? id;
  const text = (exit: string, skipped: typeof tcp.skipped = []): string => {
    const why = skipped.map(
      (one) => `${name(one.peer_id)} failed at ${showTime(one, 'since')}: ${show(one, 'reason')}`,
    );
    return exit === target_peer_id
      ? `${name(exit)} (the target)`
      : `${name(exit)} (fallback); ${why.join('; ') || 'the target is not a member'}`;
  };
  const apart = tunnel && !tunnel.unreachable && tunnel.peer_id !== tcp.peer_id;
  return [
    ['Exit', text(tcp.peer_id, tcp.skipped)],
    ...(apart ? [['Tunnel Exit', text(tunnel.peer_id, tunnel.skipped)] as const] : []),
  ];
}

/** Only the two ends have one, and only once a packet of a service may need it. */
function tunnelTo(row: Service): readonly (readonly [string, string])[] {
  const tunnel = row.tunnel;
  if (!tunnel) return [];
  const age = tunnel.handshake_age_ms;
  const parts = [
    age === null ? 'no handshake yet' : `handshake ${Math.round(age / 1000)} s ago`,
    show(tunnel, 'aead'),
    `${show(tunnel, 'bytes_sent')} B sent`,
    `${show(tunnel, 'bytes_received')} B received`,
    `${show(tunnel, 'datagrams_lost')} datagrams lost`,
  ];
  const { unreachable } = tunnel;
  const down = unreachable && `down since ${showTime(unreachable, 'since')}: ${show(unreachable, 'reason')}`;
  return [
    ['Tunnel', `${show(tunnel, 'device')} to ${show(tunnel, 'endpoint')}, MTU ${show(tunnel, 'mtu')}`],
    ['Tunnel State', down ?? parts.join(', ')],
  ];
}

/** More would scroll the settings out of a terminal. A pipe gets all. */
const MOST_ROUTES = 20;

/** The settings, the live state, a line for each reconciler, and the routes. */
function describe(
  own: Service & Partial<Checked<Service>>,
  names: Names,
  { output, terminal }: Context,
): string {
  const far = own.entry?.is_local === false ? own.entry : undefined;
  const row = { ...own, ...far?.state };
  const fields: (readonly [string, string])[] = [
    ['ID', show(row, 'id')],
    ...settingLines(row, names),
    ...(own.verdict && (own.verdict.cause || own.verdict.exits)
      ? [['Traffic', printable(verdictLine(own.verdict, row))] as const]
      : []),
    ...exitsInUse(row, names),
    ...carriedBy(row),
    ...tunnelTo(row),
  ];
  if (far?.error)
    fields.push(['Carried By', printable(`unknown: no response from the entry, ${far.name}: ${far.error}`)]);
  if (row.requires_interface)
    fields.push(
      ['Interface', show(row, 'interface_name')],
      ['Interface IPv4', show(row, 'interface_ipv4_cidr')],
      ['Interface IPv6', show(row, 'interface_ipv6_cidr')],
    );
  fields.push(['Created', showTime(row, 'created_at')], ['Updated', showTime(row, 'updated_at')]);
  const section = (title: string, { status }: Pick<Service, 'status'>): string => {
    const lines = readStatus(status).map(
      ({ reconciler, state, reason }) =>
        `  ${reconciler}: ${paintStatus(state, output.style)}${reasonText(reason, output.columns, reconciler.length + state.length)}\n`,
    );
    return `\n${output.style.bold(printable(title))}\n${lines.join('') || '  -\n'}`;
  };
  const routes = terminal.stdoutIsTerminal ? row.routes.slice(0, MOST_ROUTES) : row.routes;
  const more = row.routes.length - routes.length;
  return [
    output.renderFields(fields),
    far?.state ? section(`Status at the entry, ${far.name}:`, far.state) : '',
    section(far ? 'Status on the queried host:' : 'Status:', own),
    `\n${output.style.bold('Routes:')}\n`,
    routes.length === 0 ? '  none\n' : output.renderTable(routes, routeColumns),
    more === 0 ? '' : `${more} more in 'arctic routes list --service ${row.id}'\n`,
  ].join('');
}

export const get: Run = async (context, input) => {
  const client = await context.client();
  const id = await serviceId(input.arg(0), client);
  const { rows, names } = await askEntries(context, client, [
    await client.get(`/v1/services/${encodeURIComponent(id)}`),
  ]);
  for (const row of rows) await context.output.either(row, () => describe(row, names, context));
  return EXIT.success;
};

/** A full member makes the change for a limited one, and answers with its own view of the traffic. That of the asked host is shown. */
async function showChanged(context: Context, client: Client, answer: Service): Promise<void> {
  const own = answer.verdict.exits
    ? answer
    : await client.get(`/v1/services/${encodeURIComponent(answer.id)}`).catch(() => answer);
  const row = own.version === answer.version ? own : answer;
  const names: Names = context.output.format === 'table' ? await peerNames(client) : new Map();
  await context.output.either(row, () => describe(row, names, context));
}

/** Tells of the `on_failure` that comes with a change of `use_standby`, unless the command names one, and of a bypass in the other direction. */
async function noteFailureAction(
  { terminal }: Context,
  client: Client,
  body: Record<string, unknown>,
  row: Service,
  isNew = false,
): Promise<void> {
  if (row.on_failure !== 'reject') return;
  if (isNew || body['on_failure'] === 'reject' || body['use_standby'] === false)
    for (const note of await oppositeNotes(client, row)) terminal.note(note);
  if (isNew || body['on_failure'] !== undefined) return;
  if (body['use_standby'] === false)
    terminal.note(
      "Note: --no-standby also sets on_failure to 'reject', because bypassed traffic could otherwise use a standby uplink.",
    );
  if (body['use_standby'] === true)
    terminal.note("Note: on_failure is still 'reject'. To change it, use --on-failure direct.");
}

export const create: Run = async (context, input) => {
  // Without a source it starts at the default peer, not at whoever answers in its place.
  const client = await (input.text('source-peer') === undefined ? context.pinnedClient() : context.client());
  const body = await givenSettings(input, client);
  const change = { method: 'POST', path: '/v1/services', body } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const row = await client.post(change.path, change);
  if (input.text('name') !== undefined) await noteLookalike(context, client, row);
  await noteFailureAction(context, client, body, row, true);
  await showChanged(context, client, row);
  return EXIT.success;
};

export const update: Run = async (context, input) => {
  const client = await context.client();
  const body = await givenSettings(input, client);
  if (Object.keys(body).length === 0)
    throw usageFailure("nothing to change: 'arctic services update --help' lists the settings.");
  const id = await serviceId(input.arg(0), client);
  const change = {
    method: 'PUT',
    path: `/v1/services/${encodeURIComponent(id)}`,
    body,
    query: flowEffect(input),
  } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const row = await client.put(change.path, change);
  if (input.text('name') !== undefined) await noteLookalike(context, client, row);
  if (input.toggle('locked')) for (const note of await lockNotes(client, row)) context.terminal.note(note);
  await noteFailureAction(context, client, body, row);
  await showChanged(context, client, row);
  return EXIT.success;
};

export const remove: Run = async (context, input) => {
  const client = await context.client();
  const id = await serviceId(input.arg(0), client);
  const label = id === input.arg(0) ? id : `${input.arg(0)} (${id})`;
  const question = `Delete service ${label} and its routes, and end its connections?`;
  const change = {
    method: 'DELETE',
    path: `/v1/services/${encodeURIComponent(id)}`,
    query: flowEffect(input),
    question,
  } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  await client.delete(change.path, change);
  await context.output.either({ deleted: id }, () => `Service ${label} deleted.\n`);
  return EXIT.success;
};
