import type { EventId, PeerId, Position } from '../../src/vocabulary/brand.ts';
import { timeOf } from '../../src/vocabulary/time/hlc.ts';
import { CATALOGUE, isKnownType } from '../catalogue.ts';
import type { AnyEvent, StoredEvent, Stream } from '../envelope.ts';
import { createGate, DECIDING_TYPES, type Gate, isChecked } from '../gate/gate.ts';
import type { Claim } from '../roles/claims.ts';
import { standingOf } from '../roles/standing.ts';
import { lastOlderThan, SETS_NETWORK, tagOf } from './blocks.ts';
import type {
  Forks,
  LogReader,
  PageOptions,
  PinnedChain,
  ReadFilter,
  Snapshot,
  VersionVector,
} from './contract.ts';
import { damaged } from './errors.ts';
import { readHeads } from './heads.ts';
import {
  countOf,
  countTypes,
  endsOf,
  type KeyTerm,
  type Lookup,
  lookUp,
  originsOf,
  typesIn,
} from './keys.ts';
import type { RowQueries } from './row-queries.ts';
import { COLUMNS, type EventRow, eventOf, isIntact } from './rows.ts';
import { createTimes } from './times.ts';

/**
 * Rows a page. Measured with bodies of 560 bytes: 4.2 us an event at 128 and 256, 4.9 at 512, 8 at 5,000, for a page must die
 * in V8's young generation instead of being copied out of it.
 */
export const PAGE_SIZE = 256;

const SELECT = `SELECT ${COLUMNS} FROM events`;

type Reads = Omit<LogReader, 'origin' | 'head' | 'close'>;

/** `learn` takes each new transaction, and saves the gate its search for news. */
export function createReads(
  queries: RowQueries,
  path: string,
  own: Pick<LogReader, 'origin' | 'head'>,
): Reads & { learn(events: readonly StoredEvent[]): void } {
  const decode = (row: EventRow): AnyEvent => {
    if (!isIntact(row)) throw damaged(path, 'the stored row does not match its checksum', row[0]);
    return eventOf(row);
  };

  /** Positions have no holes, so a hole in an unfiltered page is a row the file has lost. */
  const expectConsecutive = (rows: readonly EventRow[], first: number, step: number): void => {
    let due = first;
    for (const row of rows) {
      if (row[0] !== due) throw damaged(path, 'the event is missing', due);
      due += step;
    }
  };

  const { recordedAtSql, ...times } = createTimes(queries, () => own.head);
  const gate = createGate(own.origin);
  let learned = 0 as Position;
  /** Positions that did not pass. SQL skips them, so that no question decodes a limited member's 40 MiB a second time. */
  const evidence = new Set<number>();
  queries.define('is_evidence', (position) => evidence.has(position));

  function learn(events: readonly StoredEvent[], after: number, until: Position): void {
    if (after !== learned) return;
    for (const event of events) if (gate.learn(event)) evidence.clear();
    learned = until;
  }

  function currentGate(): Gate {
    const until = own.head;
    if (learned >= until) return gate;
    for (const page of stored({ types: DECIDING_TYPES, after: learned, until }))
      learn(page, learned, page.at(-1)?.position ?? learned);
    learned = until;
    return gate;
  }

  function* rowPages(
    filter: ReadFilter,
    reverse: boolean,
    skipsEvidence = false,
  ): IterableIterator<readonly EventRow[]> {
    const size = filter.limit ?? PAGE_SIZE;
    const { choices, also, alsoValues } = conditions(filter, skipsEvidence, recordedAtSql);
    const unkeyed = choices.length === 1 && choices[0]?.terms.length === 0;
    const dense = unkeyed && also === '';
    const order = reverse ? 'position DESC' : 'position ASC';
    const sql = `${SELECT} WHERE position > ? AND position <= ?${also === '' ? '' : ` AND ${also}`} ORDER BY ${order} LIMIT +?`;
    let low: number = filter.after ?? 0;
    let high: number = filter.until ?? Number.MAX_SAFE_INTEGER;
    if (filter.sinceHlc !== undefined) low = lastOlderThan(queries, low, high, filter.sinceHlc);
    let begun = false;
    while (true) {
      const rows = unkeyed
        ? queries.all<EventRow>(sql, low, high, ...alsoValues, size)
        : lookUpAny(queries, choices, { also, alsoValues, low, high, reverse, limit: size });
      const first = rows[0];
      const last = rows.at(-1);
      if (first === undefined || last === undefined) return;
      if (dense) expectConsecutive(rows, reverse ? (begun ? high : first[0]) : low + 1, reverse ? -1 : 1);
      begun = true;
      yield rows;
      if (rows.length < size) return;
      if (reverse) high = last[0] - 1;
      else low = last[0];
    }
  }

  function* stored(filter: ReadFilter, options: PageOptions = {}): IterableIterator<readonly StoredEvent[]> {
    for (const rows of rowPages(filter, options.reverse === true)) yield rows.map(decode);
  }

  /** Every page but the last is full, because readers take the first page for the first so many events. */
  function* pages(filter: ReadFilter, options: PageOptions = {}): IterableIterator<readonly AnyEvent[]> {
    const size = filter.limit ?? PAGE_SIZE;
    const page: AnyEvent[] = [];
    currentGate();
    for (const rows of rowPages(filter, options.reverse === true, evidence.size > 0)) {
      const { check } = currentGate();
      for (const row of rows) {
        const entry = check(decode(row));
        if (isChecked(entry)) page.push(entry);
        else evidence.add(entry.position);
      }
      if (page.length >= size) yield page.splice(0, size);
    }
    if (page.length > 0) yield page;
  }

  function intact(page: readonly EventRow[]): readonly EventRow[] {
    for (const row of page)
      if (!isIntact(row)) throw damaged(path, 'the stored row does not match its checksum', row[0]);
    return page;
  }

  function* rows(filter: ReadFilter): IterableIterator<readonly EventRow[]> {
    for (const page of rowPages(filter, false)) yield intact(page);
  }

  const claims = (until?: number): readonly Claim[] => currentGate().claims(until);
  const forks = (until?: number): Forks => standingOf(claims(until)).forks;

  const latestSnapshot = (name: string): Snapshot | undefined => {
    const row = queries.get<[Position, string, number, Buffer]>(
      'SELECT position, digest, fold_version, state FROM snapshots WHERE name = ? ORDER BY position DESC LIMIT 1',
      name,
    );
    return row && { position: row[0], digest: row[1], foldVersion: row[2], state: row[3] };
  };

  return {
    learn(events) {
      const [first, last] = [events[0], events.at(-1)];
      if (first && last) learn(events, first.position - 1, last.position);
    },
    check: (event) => currentGate().check(event),
    pages,
    stored,
    rows,
    countTypes: (after, until) => countTypes(queries, after, until),
    originsOf: (entity, until, limit) => originsOf(queries, entity, until, limit),
    chains: () => readHeads(queries),
    read(filter) {
      if (filter.limit === undefined) return [...pages(filter)].flat();
      const [page = []] = pages(filter);
      return page;
    },
    get(id: EventId) {
      const [row] = lookUp(queries, { terms: [['id', '= ?', id]], limit: 1 });
      return row && decode(row);
    },
    chain: (origin, stream, fromSeq, limit) =>
      lookUp(queries, { terms: chainTerms(origin, stream, '>= ?', fromSeq), order: 'seq', limit }).map(
        decode,
      ),
    chainRows: (origin, stream, fromSeq, limit) =>
      intact(lookUp(queries, { terms: chainTerms(origin, stream, '>= ?', fromSeq), order: 'seq', limit })),
    range(origin, fromSeq, maxEvents, inParts) {
      const events: AnyEvent[] = [];
      let from = fromSeq;
      while (true) {
        const terms = chainTerms(origin, 'config', '>= ?', from);
        const rows = lookUp(queries, { terms, order: 'seq', limit: Math.max(1, maxEvents) });
        for (const row of rows) events.push(decode(row));
        const end = events.findLastIndex((event) => event.signature !== null);
        if (end >= 0 || rows.length === 0) return events.slice(0, end + 1);
        if (inParts) return events;
        from += rows.length;
      }
    },
    versionVector: () => vectorOf(readHeads(queries)),
    claims,
    forks,
    entityVersion(entity) {
      // Without what a forked origin signed from the fork on: it counts nowhere, and so not in the views' versions.
      const terms: readonly KeyTerm[] = [
        ['entity', '= ?', entity],
        ['stream', '= ?', 'config'],
      ];
      let version = countOf(queries, terms);
      for (const [origin, seq] of forks())
        version -= countOf(queries, [...terms, ['origin', '= ?', origin], ['seq', '>= ?', seq]]);
      return version;
    },
    ...times,
    latestSnapshot,
  };
}

export const vectorOf = (chains: Iterable<PinnedChain>): VersionVector => {
  const vector: Record<PeerId, number> = {};
  for (const { origin, stream, seq } of chains) if (stream === 'config') vector[origin] = seq;
  return vector;
};

/** Conditions for events of one chain, by sequence number. */
export const chainTerms = (origin: PeerId, stream: Stream, test: string, seq: number): readonly KeyTerm[] => [
  ['origin', '= ?', origin],
  ['stream', '= ?', stream],
  ['seq', test, seq],
];

type Choice = Pick<Lookup, 'terms' | 'tag'>;

/**
 * What fits any of several lists of terms, of which no event fits two: an index has the entries of one value by position, not those
 * of several.
 */
function lookUpAny(
  queries: RowQueries,
  choices: readonly Choice[],
  lookup: Omit<Lookup, 'terms'>,
): EventRow[] {
  const [only] = choices;
  if (choices.length === 1 && only !== undefined) return lookUp(queries, { ...lookup, ...only });
  // Of one moment, also while another process appends.
  const end = queries.get<[number | null]>('SELECT max(position) FROM events')?.[0] ?? 0;
  const range = { low: lookup.low ?? 0, high: Math.min(lookup.high ?? end, end) };
  let found: EventRow[] = [];
  const ends = endsOf(queries);
  // Each choice would otherwise read through the tail without entries.
  const inTail = typesIn(queries, Math.max(range.low, ends.keys), range.high);
  for (const choice of choices) {
    const type = choice.terms.find(([column]) => column === 'type')?.[2];
    const high = type === undefined || inTail.has(type) ? range.high : Math.min(range.high, ends.keys);
    const rows = lookUp(queries, { ...lookup, ...choice, low: range.low, high }, ends);
    if (rows.length === 0) continue;
    found = found
      .concat(rows)
      .sort(([a], [b]) => (lookup.reverse === true ? b - a : a - b))
      .slice(0, lookup.limit);
    // Once the page is full, the other choices can only add rows before its end.
    const last = found[lookup.limit - 1];
    if (last !== undefined) range[lookup.reverse === true ? 'low' : 'high'] = last[0];
  }
  return found;
}

const STREAMS: readonly Stream[] = ['config', 'local'];

/** Conditions beyond the range of positions: those there are keys for, as the choices there are, and the others. */
function conditions(filter: ReadFilter, skipsEvidence: boolean, recordedAt: () => string) {
  const { entity, origin, stream } = filter;
  const shared: KeyTerm[] = [];
  if (origin !== undefined) shared.push(['origin', '= ?', origin]);
  if (entity !== undefined) shared.push(['entity', '= ?', entity]);
  // The index by entity keeps the streams apart.
  const streamsOf = (type: string | undefined): readonly (Stream | undefined)[] => {
    if (stream !== undefined || entity === undefined) return [stream];
    return type !== undefined && isKnownType(type) ? [CATALOGUE[type].stream] : STREAMS;
  };
  const types = filter.types === undefined ? [undefined] : [...new Set(filter.types)];
  const choices = types.flatMap((type) =>
    streamsOf(type).map(
      (one): Choice => ({
        tag: type && tagOf(type, one, filter),
        terms: [
          ...shared,
          ...(type === undefined ? [] : [['type', '= ?', type] as const]),
          ...(one === undefined ? [] : [['stream', '= ?', one] as const]),
        ],
      }),
    ),
  );
  const also = skipsEvidence ? ['NOT is_evidence(events.position)'] : [];
  const alsoValues: (string | number)[] = [];
  if (filter.untilHlc !== undefined) {
    // A local clock reading may be ahead of the time, never behind it, so only past the limit it takes a second look.
    also.push(`(body ->> 'hlc' <= ? OR ${recordedAt()} <= ? AND body ->> 'stream' = 'local')`);
    alsoValues.push(filter.untilHlc, timeOf(filter.untilHlc));
  }
  if (filter.sinceHlc !== undefined) {
    also.push(`body ->> 'hlc' >= ? AND (${recordedAt()} >= ? OR body ->> 'stream' = 'config')`);
    alsoValues.push(filter.sinceHlc, timeOf(filter.sinceHlc));
  }
  if (filter.service !== undefined) {
    also.push("body ->> '$.data.service_id' = ?");
    alsoValues.push(filter.service);
  }
  if (filter.setsNetwork) also.push(SETS_NETWORK);
  // A client or peer by its id; `system` and `recovery`, which have none, by their kind.
  if (filter.actor !== undefined) {
    also.push(
      "(body ->> '$.actor.id' = ? OR (body ->> '$.actor.id' IS NULL AND body ->> '$.actor.kind' = ?))",
    );
    alsoValues.push(filter.actor, filter.actor);
  }
  return { choices, also: also.join(' AND '), alsoValues };
}
