import { setTimeout as sleep } from 'node:timers/promises';
import { EXIT } from '../../events/errors.ts';
import { utcText } from '../../events/time/moment.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { peerNames, serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Failure, usageFailure } from '../failure.ts';
import { show } from '../fields.ts';
import { askMembers, type Member } from '../members/members.ts';
import type { Column } from '../output/output.ts';
import { printable } from '../output/terminal.ts';

const DEFAULT_INTERVAL = 2;
const MOST_INTERVAL = 60;
const USUAL_SCREEN = 24;
const LEAST_ROWS = 5;
/** Cursor to the top left, and erase to the end (ECMA-48 CUP, ED). */
const FROM_THE_TOP = '\u001b[H\u001b[J';

type Traffic = Answer<'GET /v1/traffic'>;
type Side = ItemOf<Traffic['services']>;
type Flow = ItemOf<Answer<'GET /v1/services/:id/flows'>['flows']>;

const numberOf = <R>(row: R, field: keyof R): number => Number(row[field] ?? 0);

/** `3.4 Mbit/s`: three significant figures at most. */
function rateText(bitsPerSecond: number): string {
  const units = ['bit/s', 'kbit/s', 'Mbit/s', 'Gbit/s'] as const;
  let value = bitsPerSecond;
  let unit = 0;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1_000;
    unit += 1;
  }
  return `${value < 10 && unit > 0 ? value.toFixed(1) : value.toFixed(0)} ${units[unit]}`;
}

export function sizeText(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'] as const;
  let value = bytes;
  let unit = 0;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1_000;
    unit += 1;
  }
  return `${value < 10 && unit > 0 ? value.toFixed(1) : value.toFixed(0)} ${units[unit]}`;
}

/** `0.4 ms`, `52 ms`, `4.1 s`, `88 s`, `12 min`, `5 h`, `3 d`. */
export function millisecondsText(value: unknown): string {
  if (value === null || value === undefined) return '-';
  const ms = Number(value);
  if (ms < 999.5) return `${ms < 9.95 ? ms.toFixed(1) : ms.toFixed(0)} ms`;
  const seconds = ms / 1_000;
  if (seconds < 120) return `${seconds < 9.95 ? seconds.toFixed(1) : seconds.toFixed(0)} s`;
  const minutes = seconds / 60;
  if (minutes < 120) return `${minutes.toFixed(0)} min`;
  return minutes < 48 * 60 ? `${(minutes / 60).toFixed(0)} h` : `${(minutes / 1_440).toFixed(0)} d`;
}

const lossText = (share: unknown): string =>
  share === null || share === undefined ? '-' : `${(100 * Number(share)).toFixed(2)} %`;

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

/** Rates between two answers of /v1/traffic, the busiest first. */
export function compare(before: Traffic, after: Traffic): readonly Busy[] {
  const seconds = Math.max(0.001, (Date.parse(show(after, 'at')) - Date.parse(show(before, 'at'))) / 1_000);
  const key = (row: Side): string => `${show(row, 'service_id')} ${show(row, 'side')}`;
  const known = new Map(before.services.map((row) => [key(row), row]));
  return after.services
    .map((row) => {
      const old = known.get(key(row));
      return {
        row,
        inward: (grown(row, old, 'bytes_in') * 8) / seconds,
        outward: (grown(row, old, 'bytes_out') * 8) / seconds,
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
  { title: 'ACTIVE', value: ({ row }) => show(row, 'active') },
  { title: 'NEW/S', value: ({ opens }) => opens.toFixed(opens < 10 ? 1 : 0) },
  { title: 'IN', value: ({ inward }) => rateText(inward) },
  { title: 'OUT', value: ({ outward }) => rateText(outward) },
  { title: 'OPEN', value: ({ openMs }) => millisecondsText(openMs) },
  { title: 'WAITS', value: ({ row }) => show(row, 'limiter_waits') },
  // Refused and failed in one, which leaves the name of the service room on 80 columns; JSON has them apart.
  { title: 'ERRORS', value: ({ row }) => String(numberOf(row, 'refused') + numberOf(row, 'failed')) },
];

const links = (names: ReadonlyMap<string, string>): readonly Column<ItemOf<Traffic['links']>>[] => [
  { title: 'PEER', value: (row) => names.get(show(row, 'peer_id')) ?? show(row, 'peer_id'), shrinkTo: 6 },
  { title: 'TRANSPORT', value: (row) => show(row, 'transport') },
  { title: 'IDLE', value: (row) => (row.transport === 'kcp' ? '-' : show(row, 'idle')) },
  { title: 'LEASED', value: (row) => show(row, 'leased') },
  { title: 'RTT', value: (row) => millisecondsText(row.rtt_ms) },
  { title: 'LOSS', value: (row) => lossText(row.loss) },
];

const look = (client: Client): Promise<Traffic> => client.get('/v1/traffic');

async function present(
  { output }: Context,
  names: ReadonlyMap<string, string>,
  before: Traffic,
  after: Traffic,
  /** Lines of the screen that a live view redraws. */
  screen: number | undefined,
): Promise<void> {
  const busy = compare(before, after);
  const answer = {
    ...after,
    services: busy.map(({ row, inward, outward, opens, openMs }) => ({
      ...row,
      in_bits_per_second: Math.round(inward),
      out_bits_per_second: Math.round(outward),
      connections_per_second: opens,
      open_ms: openMs,
    })),
  };
  await output.either(answer, () => {
    const head = screen === undefined ? '' : `${FROM_THE_TOP}${utcText(after.at)}\n\n`;
    const foot = after.links.length === 0 ? '' : `\n${output.renderTable(after.links, links(names))}`;
    // A longer table would scroll its busiest rows away. Its titles and the line about the rest take two lines.
    const room = screen && Math.max(LEAST_ROWS, screen - `${head}${foot}`.split('\n').length - 2);
    const shown = busy.slice(0, room);
    return [
      head,
      busy.length === 0 ? 'No services.\n' : output.renderTable(shown, TOP),
      shown.length < busy.length ? `${busy.length - shown.length} more with --once\n` : '',
      foot,
    ].join('');
  });
}

/** Goes on whatever happens to the agent: who watches wants to see it come back. */
export const top: Run = async (context, input) => {
  const interval = input.number('interval') ?? DEFAULT_INTERVAL;
  if (interval < 1 || interval > MOST_INTERVAL)
    throw usageFailure(`--interval takes 1 to ${MOST_INTERVAL} seconds.`);
  const client = await context.hostClient();
  const live = context.output.format === 'table' && context.terminal.stdoutIsTerminal && !input.flag('once');
  const names = context.output.format === 'table' ? await peerNames(client) : new Map<string, string>();
  let before = await look(client);
  for (let silent = false; ; ) {
    await sleep(interval * 1_000);
    try {
      const after = await look(client);
      await present(
        context,
        names,
        before,
        after,
        live ? (context.terminal.rows ?? USUAL_SCREEN) : undefined,
      );
      before = after;
      silent = false;
    } catch (error) {
      if (!live || !(error instanceof Failure) || error.exit !== EXIT.connection) throw error;
      if (!silent) context.terminal.note(`Note: ${error.message} Trying again until it answers.`);
      silent = true;
    }
    if (!live) return EXIT.success;
  }
};

const endText = ({ address, port }: Flow['client']): string =>
  `${address.includes(':') ? `[${address}]` : address}:${port}`;

const controlText = (path: Flow['path']): string =>
  path?.transport === 'kcp' ? 'kcp' : (path?.congestion_control ?? '-');

function stateText({ state, waiting_ms, resumed }: Flow): string {
  if (waiting_ms != null) return `${state} ${millisecondsText(waiting_ms)}`;
  return resumed ? `${state}, resumed` : state;
}

const FLOWS: readonly Column<Flow>[] = [
  { title: 'CLIENT', value: (row) => endText(row.client), shrinkTo: 15 },
  { title: 'DESTINATION', value: (row) => endText(row.destination), shrinkTo: 15 },
  { title: 'SIDE', value: (row) => show(row, 'side'), dispensable: 1 },
  { title: 'STATE', value: stateText },
  { title: 'AGE', value: (row) => millisecondsText(row.age_ms) },
  { title: 'IN', value: (row) => sizeText(numberOf(row, 'bytes_in')) },
  { title: 'OUT', value: (row) => sizeText(numberOf(row, 'bytes_out')) },
  { title: 'OPEN', value: (row) => millisecondsText(row.open_ms), dispensable: 3 },
  { title: 'RTT', value: (row) => millisecondsText(row.path?.rtt_ms), dispensable: 2 },
  { title: 'LOSS', value: (row) => lossText(row.path?.loss), dispensable: 4 },
  { title: 'CONTROL', value: (row) => controlText(row.path), dispensable: 5 },
  { title: 'WAITS', value: (row) => show(row, 'limiter_waits'), dispensable: 6 },
  {
    title: 'RETAINED',
    value: (row) => (row.resumable ? sizeText(numberOf(row, 'retained_bytes')) : '-'),
    dispensable: 7,
  },
];

/** The entry of a service, if the asked host is none of its ends. */
async function farEntry(client: Client, path: `/v1/services/${string}`): Promise<Member | undefined> {
  const [service, { peer_id: asked }] = await Promise.all([
    client.get(path),
    client.get('/v1/cluster/identity'),
  ]);
  const { source_peer_id: peer_id } = service;
  if ([peer_id, ...namedExits(service)].includes(asked)) return undefined;
  return { peer_id, name: (await peerNames(client)).get(peer_id) ?? peer_id, is_local: false };
}

export const flows: Run = async (context, input) => {
  const client = await context.hostClient();
  const id = await serviceId(input.arg(0), client);
  const path = `/v1/services/${encodeURIComponent(id)}` as const;
  const flowsAt = async (host: Client) => (await host.get(`${path}/flows`)).flows;
  let rows = await flowsAt(client);
  const entry = rows.length === 0 ? await farEntry(client, path) : undefined;
  if (entry !== undefined) {
    const [reply] = input.text('peer') === undefined ? await askMembers(client, [entry], flowsAt) : [];
    rows = reply?.answer ?? [];
    const outcome =
      reply === undefined
        ? `Ask its entry with --peer ${entry.name}`
        : reply.error === null
          ? `These are the connections at its entry ${entry.name}`
          : `Its entry ${entry.name} gave no answer: ${reply.error}`;
    context.terminal.note(printable(`Note: the asked host does not carry this service. ${outcome}.`));
    if (reply?.answer == null && context.output.format === 'table') return EXIT.success;
  }
  await context.output.table(rows, FLOWS, 'No connections.');
  return EXIT.success;
};
