import { setTimeout as sleep } from 'node:timers/promises';
import { FLAPPING } from '../../events/time/flapping.ts';
import { containsLicense } from '../../src/audit/selection.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { LateChanges } from '../../src/vocabulary/text/late-text.ts';
import type { ListedEvent } from '../answers.ts';
import type { Client, Query } from '../client/client.ts';
import { allNames, peerId } from '../client/resolve.ts';
import { readServerSentEvents } from '../client/server-sent-events.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Failure, usageFailure } from '../failure.ts';
import { show } from '../fields.ts';
import { escaped } from '../output/terminal.ts';
import { openCursor } from '../parse/event-cursor.ts';
import {
  emptyHint,
  findOn,
  noteUnknownId,
  rangeText,
  readBound,
  readName,
  readRange,
} from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { eventFields, eventLine } from '../text/event-line.ts';
import { noteLate, readEffective } from '../text/late-note.ts';

async function filtersOf(context: Context, input: Input, client: Client) {
  const origin = input.text('origin');
  const find = findOn(client);
  const entity = await readName(context, input, 'entity', find);
  if (origin !== undefined) await noteUnknownId(context, origin, 'origin', find);
  return {
    type: input.text('type'),
    actor: await readName(context, input, 'actor', find),
    entity,
    related: entity?.startsWith('svc_') ? true : undefined,
    origin: origin === undefined ? undefined : await peerId(origin, client),
  };
}

/** Prints one event: a line for people, one JSON or YAML document for machines. */
type Print = (row: ListedEvent) => Promise<void>;

async function printer(context: Context, client: Client): Promise<Print> {
  if (context.output.format !== 'table') return (row) => context.output.line(row, () => '');
  const names = await allNames(client);
  return (row) => context.output.line(row, () => `${eventLine(row, names, context.output.style)}\n`);
}

const noteEmpty = (context: Context, filters: Parameters<typeof emptyHint>[0]): void =>
  context.terminal.note(`No events${rangeText(filters)}.${emptyHint(filters)}`);

/** A filter by type or entity does not look into summaries. */
async function noteFlapping(context: Context, client: Client, query: Query): Promise<void> {
  const filter = query['entity'] ?? query['type'];
  if (filter === undefined || String(filter).includes(FLAPPING)) return;
  const { events } = await client.get('/v1/events', {
    query: { ...query, type: undefined, entity: FLAPPING, limit: 1 },
  });
  if (events[0]?.entity === FLAPPING)
    context.terminal.note(
      `Some events in this period repeated so often that the log has only a summary of them. To see them, run 'arctic events list --entity ${FLAPPING}' or 'arctic history NAME'.`,
    );
}

export const list: Run = async (context, input) => {
  const range = readRange(context, input);
  const most = input.number('limit') ?? Number.POSITIVE_INFINITY;
  if (most < 1) throw usageFailure('--limit must be at least 1.');
  const client = await context.hostClient();
  const effective = readEffective(input);
  const query = {
    ...(await filtersOf(context, input, client)),
    after: input.number('after'),
    ...range,
    effective,
  };
  const { format } = context.output;
  const print = await printer(context, client);
  let shown = 0;
  let late: LateChanges | undefined;
  const rows = client.pages('/v1/events', 'events', query, (page) => {
    late ??= page.late;
  });
  for await (const row of rows) {
    // One array, written as it arrives: a log may be larger than memory.
    if (format === 'yaml') await context.output.either([row], () => '');
    else if (format === 'json')
      context.terminal.data(`${shown === 0 ? '[' : ','}\n  ${escaped(JSON.stringify(row))}`);
    else await print(row);
    if (++shown >= most) break;
  }
  if (format === 'yaml' && shown === 0) await context.output.either([], () => '');
  if (format === 'json') context.terminal.data(shown === 0 ? '[]\n' : '\n]\n');
  if (shown === 0) noteEmpty(context, query);
  noteLate(context, late, effective);
  await noteFlapping(context, client, query);
  return EXIT.success;
};

/** The id of the event at a position, which is what lists show; an id is left as it is. @throws Failure when there is none */
async function eventId(given: string, client: Client): Promise<string> {
  if (given.startsWith('evt_')) return given;
  if (!/^\d{1,15}$/.test(given))
    throw usageFailure(
      `EVENT must be a log position or an event ID from 'arctic events list', not '${given}'.`,
    );
  const position = Number(given);
  const query = { after: Math.max(0, position - 1), limit: 1 };
  const { events } = await client.get('/v1/events', { query });
  const [row] = events;
  if (row?.position !== position)
    throw new Failure(EXIT.general, `there is no event at position ${position} in the log of this peer.`);
  return show(row, 'id');
}

export const get: Run = async (context, input) => {
  const client = await context.hostClient();
  const id = await eventId(input.arg(0), client);
  const row = await client.get(`/v1/events/${encodeURIComponent(id)}`);
  await context.output.fields(row, eventFields(row));
  return EXIT.success;
};

const DEFAULT_LINES = 20;
const RECONNECT_MS = 1_000;
/** Rows the API gives at once. */
const MOST_A_PAGE = 1_000;

/** The last events that fit the filters, oldest first, and the position to follow from. */
async function newest(client: Client, filters: Query, count: number) {
  const rows: ListedEvent[] = [];
  let head = 0;
  const query = { ...filters, order: 'desc', limit: Math.min(Math.max(count, 1), MOST_A_PAGE) };
  for await (const row of client.pages('/v1/events', 'events', query)) {
    head = Math.max(head, row.position);
    if (rows.length >= count) break;
    rows.push(row);
  }
  return { rows: rows.reverse(), head };
}

/** Where an event is in the log now; undefined where it is not. A log that was restored has taken what it lacked in another order. */
async function whereIs(row: ListedEvent, client: Client): Promise<number | undefined> {
  const { status, body } = await client.call('GET', `/v1/events/${encodeURIComponent(show(row, 'id'))}`, {
    accept: [404],
  });
  return status === 404 ? undefined : body.position;
}

const withoutLicense = (row: ListedEvent): ListedEvent =>
  containsLicense(JSON.stringify(row.data)) ? { ...row, data: { license_withheld: true } } : row;

export const tail: Run = async (context, input) => {
  const lines = input.number('lines') ?? DEFAULT_LINES;
  if (lines < 0) throw usageFailure('--lines must not be negative.');
  const after = input.number('after');
  if (after !== undefined && input.number('lines') !== undefined)
    throw usageFailure('give either --after or --lines, not both.');
  if (after !== undefined && after < 0) throw usageFailure('--after must not be negative.');
  const since = readBound(context, input, 'since');
  const client = await context.pinnedClient();
  const filters = { ...(await filtersOf(context, input, client)), since };
  const write = await printer(context, client);
  const cursorFile = input.text('cursor-file');
  const cursor = cursorFile === undefined ? undefined : openCursor(cursorFile, client, context.terminal);
  const from = (await cursor?.resume()) ?? after;
  let position = from ?? 0;
  let last: ListedEvent | undefined;
  const print: Print = async (row) => {
    await write(input.flag('without-license') ? withoutLicense(row) : row);
    await cursor?.passed(row);
    position = row.position;
    last = row;
  };
  if (from === undefined && (since === undefined || input.number('lines') !== undefined)) {
    const { rows, head } = await newest(client, filters, lines);
    position = rows[0] === undefined ? head : rows[0].position - 1;
    await cursor?.begin(position);
    for (const row of rows) await print(row);
  } else {
    await cursor?.begin(position);
    for await (const row of client.pages('/v1/events', 'events', { ...filters, after: from }))
      await print(row);
  }
  await cursor?.save();
  if (!cursor && last === undefined && lines > 0 && !input.flag('follow')) noteEmpty(context, filters);
  /** An outage is told once, however long it lasts. */
  let silent = false;
  for (let first = true; input.flag('follow'); first = false) {
    try {
      position = (await cursor?.resume()) ?? position;
      const now =
        first || cursor || last === undefined ? position : ((await whereIs(last, client)) ?? position);
      if (now !== position)
        context.terminal.note(
          `Note: the log was restored from a backup, so its positions have changed. The last printed event is now at position ${now}, and the output continues from there.`,
        );
      position = now;
      const bytes = await client.open('/v1/events', {
        query: { ...filters, after: position },
        headers: { accept: 'text/event-stream' },
      });
      silent = false;
      for await (const event of readServerSentEvents(cursor?.savingBetween(bytes) ?? bytes)) {
        const row: ListedEvent | null = JSON.parse(event.data);
        if (typeof row?.hlc !== 'string') continue;
        if (row.position <= position)
          context.terminal.note(
            `Note: the log ended before position ${position}, probably because it was restored from a backup. The output continues with the new events in the restored log.`,
          );
        await print(row);
      }
      context.terminal.note('Note: the agent ended the stream; reconnecting.');
    } catch (error) {
      // A restart of the agent must not lose a line: go on after the last position once it answers again.
      if (!(error instanceof Failure) || error.exit !== EXIT.connection) throw error;
      if (!silent) context.terminal.note(`Note: ${error.message} Retrying until the agent responds.`);
      silent = true;
    }
    await sleep(RECONNECT_MS);
  }
  return EXIT.success;
};
