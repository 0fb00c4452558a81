/** Exports that follow each other. Positions and times differ from host to host, so a series is joined by its chains. */

import type { LogReader } from '../../events/log/contract.ts';
import { chainKey } from '../../events/log/heads.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import type { AuditFilter, ChainEnd, Cover, Statement } from './format.ts';
import { boundMs } from './selection.ts';

export type Part = Pick<Statement, 'exporter' | 'exported_at' | 'filter' | 'covers'> & {
  readonly file: string;
};

/** The start of the export that continues this one. */
export function continuationOf({ filter, exported_at, covers }: Omit<Part, 'file'>): {
  readonly since: string;
  readonly after: readonly ChainEnd[];
} {
  const ended = Math.min(boundMs(filter.until) ?? Number.POSITIVE_INFINITY, Date.parse(exported_at));
  return {
    // Always later than the previous start, also on a host whose clock is behind: that orders the series.
    since: isoTime(Math.max(ended, boundMs(filter.since) ?? 0) + 1),
    after: covers.map(({ first_seq: _seq, prev_hash: _hash, first_hlc: _hlc, ...end }) => end),
  };
}

export const sameSubset = (a: Pick<AuditFilter, 'types' | 'actor'>, b: typeof a): boolean =>
  a.actor === b.actor &&
  String(a.types && [...new Set(a.types)].sort()) === String(b.types && [...new Set(b.types)].sort());

export interface SeriesVerdict {
  /** Oldest first. */
  readonly order: readonly string[];
  readonly faults: readonly string[];
  /** Facts that a reader should know, although no event is missing or repeated. */
  readonly notes: readonly string[];
  /** Set if the files are one series for each of so many hosts. */
  readonly hosts?: number;
}

type Piece = Cover & { readonly part: Part };

const byBeginning = (a: Piece, b: Piece): number =>
  a.first_hlc === b.first_hlc ? 0 : String(a.first_hlc) < String(b.first_hlc) ? -1 : 1;

const startOf = ({ filter }: Part): number => boundMs(filter.since) ?? Number(filter.since);

/** Files of several hosts are one series if one host continues another. They are a series for each host if all begin together. */
export function checkSeries(given: readonly Part[], nameOf: (id: string) => string): SeriesVerdict {
  const byHost = [...Map.groupBy(given, ({ exporter }) => exporter).values()];
  const starts = new Set(byHost.map((parts) => Math.min(...parts.map(startOf))));
  if (byHost.length === 1 || starts.size > 1) return checkOneSeries(given, nameOf);
  const each = byHost.map((parts) => checkOneSeries(parts, nameOf));
  const [first, ...others] = byHost.map(([part]) => part as Part);
  const foreign = others.filter((part) => first && !isOfSameCluster(first, part));
  return {
    hosts: byHost.length,
    order: each.flatMap(({ order }) => order),
    faults: [
      ...foreign.map(({ file }) => `${first?.file} and ${file} are of different clusters`),
      ...each.flatMap(({ faults }) => faults),
    ],
    notes: each.flatMap(({ notes }) => notes),
  };
}

const isOfSameCluster = (a: Part, b: Part): boolean =>
  b.covers.some(({ origin }) => a.covers.some((one) => one.origin === origin));

/** Proves that each event from the start of the first part to the end of the last is in exactly one part. */
function checkOneSeries(given: readonly Part[], nameOf: (id: string) => string): SeriesVerdict {
  const parts = given.toSorted((a, b) => startOf(a) - startOf(b));
  const faults: string[] = [];
  const notes: string[] = [];
  for (const [index, part] of parts.entries()) {
    const previous = parts[index - 1];
    if (previous === undefined) continue;
    if (!sameSubset(previous.filter, part.filter))
      faults.push(`${previous.file} and ${part.file} were exported with different --type or --actor`);
    if (previous.exporter !== part.exporter)
      notes.push(
        `${part.file} has the local events of ${nameOf(part.exporter)}, ${previous.file} those of ${nameOf(previous.exporter)}`,
      );
    if (!isOfSameCluster(previous, part))
      faults.push(`${previous.file} and ${part.file} are of different clusters`);
  }
  const pieces = parts.flatMap((part) => part.covers.map((cover) => ({ ...cover, part })));
  for (const chain of Map.groupBy(pieces, ({ origin, stream }) => chainKey(origin, stream)).values()) {
    const [first] = chain;
    if (first === undefined) continue;
    const events = (from: number, to: number): string =>
      `${first.stream === 'local' ? 'local event' : 'change'}${from === to ? ` ${from}` : `s ${from} to ${to}`} of ${nameOf(first.origin)}`;
    // The changes of an origin that the first part did not know yet all belong to the series.
    const start = first.stream === 'config' && first.part !== parts[0] ? 0 : first.first_seq - 1;
    let end: Piece | undefined;
    const gapUpTo = (seq: number, { part }: Piece): void => {
      const reached = Math.max(start, end?.last_seq ?? 0);
      if (seq > reached) faults.push(`gap before ${part.file}: no file has ${events(reached + 1, seq)}`);
    };
    const filled = chain.filter(({ first_hlc }) => first_hlc !== null);
    for (const piece of filled.sort(byBeginning)) {
      const { first_seq, last_seq, part } = piece;
      if (end === undefined || first_seq > end.last_seq + 1) {
        gapUpTo(first_seq - 1, piece);
      } else if (first_seq > end.last_seq) {
        if (piece.prev_hash !== end.last_hash)
          faults.push(
            `${part.file} does not continue ${end.part.file}: they have two histories up to ${events(end.last_seq, end.last_seq)}`,
          );
      } else if (String(piece.first_hlc) > end.last_hlc) {
        notes.push(
          `${part.file} reuses the numbers of ${events(first_seq, end.last_seq)}: that host lost them in a restore, after ${end.part.file} had them`,
        );
      } else {
        faults.push(
          `overlap: both ${end.part.file} and ${part.file} have ${events(first_seq, Math.min(last_seq, end.last_seq))}`,
        );
        if (last_seq < end.last_seq) continue;
      }
      end = piece;
    }
    // A part without events of this chain still shows how far the chain had come.
    const passed = chain.filter(
      ({ first_hlc, last_hlc }) => first_hlc === null && last_hlc > (end?.last_hlc ?? ''),
    );
    const furthest = passed.sort((a, b) => b.last_seq - a.last_seq)[0];
    if (furthest !== undefined) gapUpTo(furthest.last_seq, furthest);
  }
  return { order: parts.map(({ file }) => file), faults, notes };
}

/** @throws ArcticError if the log has no origin in common with the export that it is to continue */
export function expectSameCluster(log: Pick<LogReader, 'chains'>, after: readonly ChainEnd[]): void {
  if (log.chains().some(({ origin }) => after.some((end) => end.origin === origin))) return;
  throw new ArcticError(
    'INVALID_REQUEST',
    'the export to continue is of another cluster: this log has none of its hosts. Ask a member of that cluster, or begin a new series with --since.',
  );
}
