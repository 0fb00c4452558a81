/** The events of the timeline: counted, listed and exported. */

import type { Static } from 'typebox';
import { CATALOGUE } from '../../../events/catalogue.ts';
import type { Entry, StoredEvent } from '../../../events/envelope.ts';
import { reasonOf } from '../../../events/explanation.ts';
import { isChecked } from '../../../events/gate/gate.ts';
import type { LogReader, ReadFilter } from '../../../events/log/contract.ts';
import { printable, REFUSED, reasonSuffix } from '../../../events/text/describe.ts';
import { tellEvent } from '../../../events/text/narration.ts';
import { happenedAt } from '../../../events/time/event-time.ts';
import { tellChange } from '../../../projections/history/activity.ts';
import { inSlices, nextSlice, type Work } from '../../scheduling/slices.ts';
import type { Position } from '../../vocabulary/brand.ts';
import { spreadsheetRow } from '../../vocabulary/text/spreadsheet.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { type Span, utcText } from '../../vocabulary/time/moment.ts';
import { SPAN } from '../handlers/event-pages.ts';
import type { TimelineEvent, TimelineSummary } from '../schemas/timeline.ts';
import { kindOf, type Reader } from './reader.ts';

type Row = Static<typeof TimelineEvent>;

/** Events put into words in one turn: 1 ms, or 10 ms if all are summaries of flapping. */
const BATCH = 64;

export function* summarise(
  log: LogReader,
  reader: Reader,
  { first, last }: Span,
  count: number,
): Work<Static<typeof TimelineSummary>> {
  const buckets = Array.from({ length: count }, () => ({
    change: 0,
    drift: 0,
    repair: 0,
    fault: 0,
    other: 0,
  }));
  let after = log.positionAt(first - 1);
  for (const [index, bucket] of buckets.entries()) {
    const end = log.positionAt(Math.round(first + ((last - first) * (index + 1)) / count));
    do {
      const until = Math.max(after, Math.min(end, after + SPAN)) as Position;
      for (const [type, events] of log.countTypes(after, until))
        if (reader.maySee(type)) bucket[kindOf(type)] += events;
      after = until;
      yield;
    } while (after < end);
  }
  return { since: isoTime(first), until: isoTime(last), buckets };
}

/** A summary holds events of several scopes. */
function redacted(reader: Reader, event: Entry): Entry {
  if (event.type !== 'flapping.summarised') return event;
  const events = event.data.events.map((one) => (reader.maySee(one.type) ? one : { ...one, entities: [] }));
  return { ...event, data: { ...event.data, events } };
}

/** A change of settings names the values that it replaced. */
const sentenceOf = (log: LogReader, reader: Reader, event: Entry): string =>
  isChecked(event) && /^(service|route)\.updated$|^route\.deleted$/.test(event.type)
    ? tellChange(log, event, reader.nameOf).text
    : tellEvent(redacted(reader, event), reader.nameOf);

/** The events of a host's own agent and kernel can affect all of its traffic. */
const OF_THE_HOST = /^(agent|drift|reconcile|log)\.(?!traffic_)/;

function isAbout(ids: readonly string[], event: Entry): boolean {
  if (OF_THE_HOST.test(event.type) || ids.includes(event.entity)) return true;
  if (!isChecked(event)) return false;
  const data = JSON.stringify(event.data);
  return /^(route|peer|flapping)\./.test(event.type) && ids.some((id) => data.includes(id));
}

/** The log files failed connections under drift, but they come from a dead server or network. */
const isFailure = (event: Entry): boolean =>
  isChecked(event) &&
  'traffic' in event.data &&
  event.type.startsWith('drift.') &&
  event.data.traffic?.outcome === 'failed';

function rowOf(log: LogReader, reader: Reader, stored: StoredEvent): Row {
  const event = log.check(stored);
  const text = sentenceOf(log, reader, event);
  // A request or a file may give the reason only to the rule.
  const ofRule =
    (event.type === 'access.rule_added' || event.type === 'access.extended_rule_added') && event.data.reason;
  return {
    ...reader.authorOf({ ...event, time: isoTime(happenedAt(log, event)) }),
    ...(event.type === 'drift.found' && { actor: event.data.program ?? 'an unknown program' }),
    ...(ofRule && { reason: printable(ofRule) }),
    ...reasonOf(log, event),
    type: stored.type,
    kind:
      isFailure(event) && event.type === 'drift.traffic_began'
        ? 'fault'
        : isFailure(event)
          ? 'other'
          : kindOf(stored.type),
    text: !isChecked(event) && event.reason === 'refused' ? `${text} (${REFUSED})` : text,
    differences: reader.isAdmin && event.type === 'drift.found' ? event.data.differences : [],
  };
}

/** One row may fold 256 earlier events. */
function* eachRow(log: LogReader, reader: Reader, events: readonly StoredEvent[]): Work<readonly Row[]> {
  const rows: Row[] = [];
  for (const event of events) {
    rows.push(rowOf(log, reader, event));
    yield;
  }
  return rows;
}

export interface Search {
  readonly range: ReadFilter;
  readonly kinds: readonly string[] | undefined;
  /** Each word must occur in the row as the reader sees it, so a search reveals nothing that is redacted. */
  readonly words: string;
  /** Ids of services and peers; undefined: all events. */
  readonly about: readonly string[] | undefined;
  readonly reverse: boolean;
}

/** The matching events, one batch a turn; a batch may be empty. */
export async function* search(
  log: LogReader,
  reader: Reader,
  { range, kinds, words, about, reverse }: Search,
): AsyncGenerator<readonly Row[]> {
  const types =
    kinds &&
    Object.keys(CATALOGUE).filter(
      (type) => (kinds.includes(kindOf(type)) || type.startsWith('drift.traffic_')) && reader.maySee(type),
    );
  const wanted = words.toLowerCase().split(/\s+/);
  const matches = ({ text, actor, address, host, type, reason }: Row): boolean => {
    const all = [text, actor, address, host, type, reason].join(' ').toLowerCase();
    return wanted.every((word) => all.includes(word));
  };
  let low: number = range.after ?? 0;
  let high = Math.min(range.until ?? log.head, log.head);
  while (low < high) {
    const after = (reverse ? Math.max(low, high - SPAN) : low) as Position;
    const until = Math.min(high, after + SPAN) as Position;
    const [events = []] = log.stored(
      { ...range, ...(types && { types }), after, until, limit: BATCH },
      { reverse },
    );
    const wantedEvents = events.filter(
      (event) => reader.maySee(event.type) && (!about || isAbout(about, redacted(reader, log.check(event)))),
    );
    const rows = await inSlices(eachRow(log, reader, wantedEvents));
    yield rows.filter((row) => (kinds?.includes(row.kind) ?? true) && matches(row));
    const cut = events[BATCH - 1]?.position;
    if (reverse) high = cut === undefined ? after : cut - 1;
    else low = cut ?? until;
    await nextSlice();
  }
}

export async function* asCsv(batches: AsyncIterable<readonly Row[]>): AsyncGenerator<string> {
  yield `\ufeff${spreadsheetRow(['Time', 'Actor', 'Source address', 'Host', 'Event', 'Type', 'Position'])}`;
  for await (const rows of batches)
    yield rows
      .map(({ time, actor, address, host, text, type, position, reason }) =>
        spreadsheetRow([
          utcText(time),
          actor,
          address ?? '',
          host,
          text + reasonSuffix(reason),
          type,
          String(position),
        ]),
      )
      .join('');
}
