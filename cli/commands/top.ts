import { setTimeout as sleep } from 'node:timers/promises';
import type { Static } from 'typebox';
import type { TrafficByClient } from '../../src/api/schemas/members.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Answer, Immutable, ItemOf } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { peerNames, serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Failure, usageFailure } from '../failure.ts';
import { show } from '../fields.ts';
import { clientNotes, type EntryClients, watchClients } from '../members/entry-clients.ts';
import type { Column } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { lossText, millisecondsText, rateText } from '../text/figures.ts';
import { entry } from '../text/story.ts';

const DEFAULT_INTERVAL = 2;
const MOST_INTERVAL = 60;
/** The agent renews its rates of all protocols this often, in seconds. */
const RATES_EVERY = 2;
const USUAL_SCREEN = 24;
const LEAST_ROWS = 3;
/** Cursor to the top left, and erase to the end (ECMA-48 CUP, ED). */
const FROM_THE_TOP = '\u001b[H\u001b[J';

type Traffic = Answer<'GET /v1/traffic'>;
type ClientsNow = Answer<'GET /v1/traffic/clients'>;
type Side = ItemOf<Traffic['services']>;

interface Interval {
  readonly before: Traffic;
  readonly after: Traffic;
  /** Spread over the interval. */
  readonly looks: readonly ClientsNow[];
}

const numberOf = <R>(row: R, field: keyof R): number => Number(row[field] ?? 0);

/** One side of a service over one interval. */
interface Busy {
  readonly row: Side;
  /** Bits and connections a second. */
  readonly inward: number;
  readonly outward: number;
  readonly opens: number;
  /** Mean time until the destination of those that opened meanwhile was connected; null when none did. */
  readonly openMs: number | null;
}

/** Counters of an agent that has started again begin at zero: then what there is counts. */
const grown = (now: Side, before: Side | undefined, field: keyof Side): number => {
  const [from, to] = [before === undefined ? 0 : numberOf(before, field), numberOf(now, field)];
  return to >= from ? to - from : to;
};

/** The mean over the interval, from two of all since the agent started. */
function recentOpenMs(now: Side, before: Side | undefined): number | null {
  const total = (row: Side): number => numberOf(row, 'mean_open_ms') * numberOf(row, 'opened');
  const opened = grown(now, before, 'opened');
  if (opened === 0) return null;
  const earlier = before !== undefined && opened < numberOf(now, 'opened') ? total(before) : 0;
  return Math.max(0, total(now) - earlier) / opened;
}

/** The mean bits a second of all protocols, as read from and written to this side's own network. */
function meanRates({ service_id, side }: Side, looks: readonly ClientsNow[]) {
  const rows = looks.flatMap(({ services }) =>
    services.filter((one) => one.service_id === service_id && one.side === side),
  );
  const mean = (field: 'download_mbps' | 'upload_mbps'): number =>
    (rows.reduce((sum, one) => sum + one[field], 0) * 1e6) / looks.length;
  const [down, up] = [mean('download_mbps'), mean('upload_mbps')];
  return side === 'entry' ? { inward: up, outward: down } : { inward: down, outward: up };
}

/** The busiest first. */
function compare({ before, after, looks }: Interval): readonly Busy[] {
  const seconds = Math.max(0.001, (Date.parse(show(after, 'at')) - Date.parse(show(before, 'at'))) / 1_000);
  const key = (row: Side): string => `${show(row, 'service_id')} ${show(row, 'side')}`;
  const known = new Map(before.services.map((row) => [key(row), row]));
  return after.services
    .map((row) => {
      const old = known.get(key(row));
      return {
        row,
        ...meanRates(row, looks),
        opens: grown(row, old, 'connections') / seconds,
        openMs: recentOpenMs(row, old),
      };
    })
    .sort(
      (a, b) =>
        b.inward + b.outward - a.inward - a.outward || numberOf(b.row, 'active') - numberOf(a.row, 'active'),
    );
}

const TOP: readonly Column<Busy>[] = [
  {
    title: 'SERVICE',
    value: ({ row }) => printable(row.name === null ? show(row, 'service_id') : show(row, 'name')),
    shrinkTo: 6,
  },
  { title: 'SIDE', value: ({ row }) => show(row, 'side') },
  { title: 'DOWNLOAD', value: (one) => rateText(one.row.side === 'entry' ? one.outward : one.inward) },
  { title: 'UPLOAD', value: (one) => rateText(one.row.side === 'entry' ? one.inward : one.outward) },
  { title: 'CONNECTIONS', value: ({ row }) => show(row, 'active') },
  { title: 'NEW/S', value: ({ opens }) => opens.toFixed(opens < 10 ? 1 : 0) },
  { title: 'CONNECT TIME', value: ({ openMs }) => millisecondsText(openMs), dispensable: 1 },
  { title: 'HELD BY LIMIT', value: ({ row }) => show(row, 'limiter_waits'), dispensable: 2 },
  // Refused and failed in one, which leaves the name of the service room on 80 columns; JSON has them apart.
  { title: 'ERRORS', value: ({ row }) => String(numberOf(row, 'refused') + numberOf(row, 'failed')) },
];

const links = (names: ReadonlyMap<string, string>): readonly Column<ItemOf<Traffic['links']>>[] => [
  { title: 'PEER', value: (row) => names.get(show(row, 'peer_id')) ?? show(row, 'peer_id'), shrinkTo: 6 },
  { title: 'TRANSPORT', value: (row) => show(row, 'transport') },
  { title: 'LINKS IN USE', value: (row) => show(row, 'leased') },
  { title: 'SPARE LINKS', value: (row) => (row.transport === 'kcp' ? '-' : show(row, 'idle')) },
  { title: 'ROUND TRIP', value: (row) => millisecondsText(row.rtt_ms) },
  { title: 'LOSS', value: (row) => lossText(row.loss) },
];

const clientColumns = (all: EntryClients['clients']): readonly Column<ItemOf<typeof all>>[] => {
  const named = new Set(all.flatMap(({ address, service_id }) => (address === null ? [] : service_id)));
  return [
    { title: 'CLIENT', value: (row) => row.address ?? (named.has(row.service_id) ? '(others)' : '(all)') },
    { title: 'SERVICE', value: (row) => row.service, shrinkTo: 7 },
    { title: 'ENTRY', value: (row) => row.entry, shrinkTo: 6 },
    { title: 'DOWNLOAD', value: (row) => rateText(row.download_mbps * 1e6) },
    { title: 'UPLOAD', value: (row) => rateText(row.upload_mbps * 1e6) },
  ];
};

async function watchInterval(client: Client, before: Traffic, seconds: number): Promise<Interval> {
  const steps = Math.ceil(seconds / RATES_EVERY);
  const looks: ClientsNow[] = [];
  for (let step = 0; step < steps; step += 1) {
    await sleep((seconds * 1_000) / steps);
    looks.push(await client.get('/v1/traffic/clients', { query: { limit: 1 } }));
  }
  return { before, after: await client.get('/v1/traffic'), looks };
}

interface View {
  readonly names: ReadonlyMap<string, string>;
  /** The id of the one service to show. */
  readonly only: string | undefined;
  readonly live: boolean;
}

async function present(
  { output, terminal }: Context,
  { names, only, live }: View,
  interval: Interval,
  users: EntryClients,
): Promise<void> {
  const { after } = interval;
  const busy = compare(interval).filter(({ row }) => only === undefined || row.service_id === only);
  const notes = clientNotes(users).map((text) => printable(`Note: ${text}`));
  const answer: Immutable<Static<typeof TrafficByClient>> = {
    ...after,
    services: busy.map(({ row, inward, outward, opens, openMs }) => ({
      ...row,
      in_bits_per_second: Math.round(inward),
      out_bits_per_second: Math.round(outward),
      connections_per_second: opens,
      open_ms: openMs,
    })),
    all_protocols: true,
    ...users,
  };
  await output.either(answer, () => {
    const head = live ? `${FROM_THE_TOP}${utcText(after.at)}\n\n` : '';
    const foot = [
      after.links.length === 0 ? '' : `\n${output.renderTable(after.links, links(names))}`,
      // The next frame would erase a note on stderr.
      ...(live ? notes.map((note) => `${entry(note, output.columns, '')}\n`) : []),
    ].join('');
    // A longer table would scroll its busiest rows away. Titles, gaps and the lines about the rest take five lines.
    const room = live
      ? (terminal.rows ?? USUAL_SCREEN) - `${head}${foot}`.split('\n').length - 5
      : Number.POSITIVE_INFINITY;
    const table = <Row>(rows: readonly Row[], columns: readonly Column<Row>[], rival: number): string => {
      const shown = rows.slice(0, Math.max(LEAST_ROWS, room - rival, Math.floor(room / 2)));
      const more = rows.length - shown.length;
      return `${output.renderTable(shown, columns)}${more > 0 ? `${more} more with --once\n` : ''}`;
    };
    const { clients } = users;
    return [
      head,
      busy.length === 0 ? 'No services on this host.\n' : table(busy, TOP, clients.length),
      clients.length === 0 ? '' : `\n${table(clients, clientColumns(clients), busy.length)}`,
      foot,
    ].join('');
  });
  if (!live) for (const note of notes) terminal.note(note);
}

/** A live view survives an outage of the agent, and shows its return. */
export const top: Run = async (context, input) => {
  const seconds = input.number('interval') ?? DEFAULT_INTERVAL;
  if (seconds < 1 || seconds > MOST_INTERVAL)
    throw usageFailure(`--interval takes 1 to ${MOST_INTERVAL} seconds.`);
  const client = await context.hostClient();
  const live = context.output.format === 'table' && context.terminal.stdoutIsTerminal && !input.flag('once');
  const wanted = input.optionalArg(0);
  const only = wanted === undefined ? undefined : await serviceId(wanted, client);
  const names = await peerNames(client);
  const clientsNow = watchClients(client, { names, only }, context.clock);
  let before = await client.get('/v1/traffic');
  for (let silent = false; ;) {
    try {
      const interval = await watchInterval(client, before, seconds);
      await present(context, { names, only, live }, interval, await clientsNow());
      before = interval.after;
      silent = false;
    } catch (error) {
      if (!live || !(error instanceof Failure) || error.exit !== EXIT.connection) throw error;
      if (!silent) context.terminal.note(`Note: ${error.message} Retrying until the agent responds.`);
      silent = true;
    }
    if (!live) return EXIT.success;
  }
};
