import { once } from 'node:events';
import { closeSync, fsyncSync, openSync, renameSync, rmSync, statSync, writeSync } from 'node:fs';
import type { AuditOptions } from '../../src/audit/contract.ts';
import { createCsvRows } from '../../src/audit/csv.ts';
import { type ChainEnd, type Extent, filterWords, splitLink } from '../../src/audit/format.ts';
import { parseLine } from '../../src/audit/line.ts';
import { readReport } from '../../src/audit/report-reader.ts';
import { REPORT_HEAD } from '../../src/audit/report-rows.ts';
import { readSummary, SUMMARY_TYPE } from '../../src/audit/report-summary.ts';
import { containsLicense } from '../../src/audit/selection.ts';
import { continuationOf, expectSameCluster, sameSubset } from '../../src/audit/series.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { connectionFailure, Failure, systemReason, usageFailure } from '../failure.ts';
import { previousPart } from '../files/audit-files.ts';
import { mebibytes, type Report, withProgress } from '../output/progress.ts';
import { printable } from '../output/terminal.ts';
import {
  emptyHint,
  type Find,
  findOn,
  type Range,
  rangeText,
  readName,
  readRange,
} from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { extentLines, lossLines } from '../text/audit-verdict.ts';

type Piece = string | Uint8Array;
type Format = AuditOptions['format'];

interface Wanted extends Range {
  readonly types: readonly string[] | undefined;
  readonly actor: string | undefined;
  readonly format: Format;
  readonly without_license?: true;
  readonly concise?: true;
  readonly with_witnesses?: true;
  readonly after?: readonly ChainEnd[];
}

/** A running agent, or a copy of its database. */
interface Source {
  readonly find: Find;
  open(wanted: Wanted): Promise<AsyncIterable<Piece> | Iterable<Piece>>;
  close(): void;
}

async function agentSource(context: Context): Promise<Source> {
  const client = await context.hostClient();
  return {
    find: findOn(client),
    open: ({ types, after, ...query }) =>
      client.open('/v1/audit', {
        query: {
          // The agent's default omits the license.
          ...(query.format === 'report' ? { annotate: true } : { without_license: false }),
          ...query,
          type: types?.join(','),
        },
        body: after && { after },
      }),
    close() {},
  };
}

async function fileSource(path: string, keyPath: string | undefined, now: number): Promise<Source> {
  const [
    { openLogReader },
    { exportAudit },
    { exportReport },
    { expectTypes },
    { createChanges },
    { directoryOf },
    { readPeerKey },
    { annotatorOf },
  ] = await Promise.all([
    import('../../events/log/log.ts'),
    import('../../src/audit/export.ts'),
    import('../../src/audit/report.ts'),
    import('../../events/wanted-types.ts'),
    import('../../projections/history/change.ts'),
    import('../../projections/history/directory.ts'),
    import('../../src/identity/peer-key.ts'),
    import('../../projections/history/annotator.ts'),
  ]);
  const key = keyPath === undefined ? undefined : readPeerKey(keyPath);
  if (keyPath !== undefined && key === undefined) throw usageFailure(`--key: there is no file ${keyPath}.`);
  const log = openLogReader({ path });
  return {
    find: (name, as) => directoryOf(log).find(name, as),
    async open({
      since = null,
      until = null,
      types = null,
      actor = null,
      format,
      after,
      with_witnesses,
      ...rest
    }) {
      if (key !== undefined && key.peerId !== log.origin)
        throw usageFailure(
          `--key: ${keyPath} is the key of ${key.peerId}, but ${path} is the log of ${log.origin}.`,
        );
      if (types !== null) expectTypes(types, log);
      if (after !== undefined) expectSameCluster(log, after);
      const filter = { since, until, types, actor, ...rest, ...(after && ({ continued: true } as const)) };
      const options = { format, filter, after, exportedAtMs: now, seal: key, witnesses: with_witnesses };
      return format === 'report'
        ? exportReport(log, createChanges(), annotatorOf(log), options)
        : exportAudit(log, createChanges(), options);
    },
    close: () => log.close(),
  };
}

/** Characters kept of the end of an export. Its trailer names every chain, with about 600 characters each. */
const TAIL = 2 * 1024 * 1024;
/** More than `containsLicense` needs to see at once. */
const OVERLAP = 32;

interface End {
  readonly empty: boolean;
  readonly extent: Extent | undefined;
}

/** Judges an export by its end; undefined if it broke off. */
function endOf(tail: string, format: Format): End | undefined {
  const lines = tail.trimEnd().split(/\r?\n/);
  if (format === 'report') {
    if (!tail.endsWith('"\r\n')) return undefined;
    const rows = [...(readReport(Buffer.from(REPORT_HEAD + lines.slice(1).join('\n'))) ?? [])].flatMap(
      ({ row }) => row ?? [],
    );
    const extent = readSummary(rows.filter(({ Type }) => Type === SUMMARY_TYPE))?.summary;
    return extent && { empty: rows.every(({ Type }) => Type.startsWith('report.')), extent };
  }
  const [before, last] = [lines.at(-2), lines.at(-1)].map(
    (line = '') =>
      parseLine(splitLink((format === 'csv' ? createCsvRows().read(line)?.record : line) ?? '')?.core ?? '')
        ?.head,
  );
  const trailer = last?.kind === 'seal' ? before : last;
  return trailer?.kind === 'trailer' ? { empty: trailer.events === 0, extent: trailer.extent } : undefined;
}

/** Where the export goes: a file that appears when it is whole, or stdout. */
interface Sink {
  write(piece: string): Promise<void>;
  finish(): void;
  abandon(): void;
}

function fileSink(path: string): Sink {
  const part = `${path}.part-${process.pid}`;
  const refuse = (error: unknown): never => {
    throw new Failure(EXIT.general, `cannot write ${path}: ${systemReason(error)}.`, [], { cause: error });
  };
  const guarded = <T>(run: () => T): T => {
    try {
      return run();
    } catch (error) {
      return refuse(error);
    }
  };
  const file = guarded(() => openSync(part, 'wx', 0o600));
  let open = true;
  const close = () => {
    if (!open) return;
    // Also when it fails: the number may belong to another file by then.
    open = false;
    closeSync(file);
  };
  return {
    write: async (piece) =>
      guarded(() => {
        const bytes = Buffer.from(piece);
        for (let at = 0; at < bytes.length;) at += writeSync(file, bytes, at);
      }),
    finish: () =>
      guarded(() => {
        fsyncSync(file);
        close();
        renameSync(part, path);
      }),
    abandon() {
      close();
      rmSync(part, { force: true });
    },
  };
}

const stdoutSink = (context: Context): Sink => ({
  async write(piece) {
    const { terminal } = context;
    // A name may have control characters. They are signed, so only a terminal is spared them.
    terminal.data(terminal.stdoutIsTerminal ? piece.replaceAll(/[^\P{Cc}\r\n]/gu, '\ufffd') : piece);
    // A slow reader must not make this process hold the whole history.
    if (process.stdout.writableNeedDrain) await once(process.stdout, 'drain');
  },
  finish() {},
  abandon() {},
});

async function copy(
  pieces: AsyncIterable<Piece> | Iterable<Piece>,
  sink: Sink,
  format: Format,
  report: Report,
) {
  let tail = '';
  let recent = '';
  let bytes = 0;
  let license = false;
  try {
    // A piece may end inside a character.
    const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
    for await (const piece of pieces) {
      const text = typeof piece === 'string' ? piece : decoder.decode(piece, { stream: true });
      bytes += Buffer.byteLength(piece);
      recent = recent.slice(-OVERLAP) + text;
      license ||= containsLicense(recent);
      // Cut seldom, because each cut copies the text.
      tail = (tail.length > 4 * TAIL ? tail.slice(-TAIL) : tail) + text;
      await sink.write(text);
      report(`${mebibytes(bytes)} exported`);
    }
    const end = endOf(tail, format);
    if (end === undefined) throw connectionFailure('the export was interrupted; run the command again.');
    sink.finish();
    return { bytes, license, ...end };
  } catch (error) {
    sink.abandon();
    throw error;
  }
}

function readFormat(context: Context, input: Input): Format {
  const [annotating] = ['annotate', 'concise'].filter((flag) => input.flag(flag));
  const given = input.text('format') ?? (annotating && 'report');
  if (annotating && given !== 'report')
    throw usageFailure(`--${annotating} writes a report, so it cannot be used with --format ${given}.`);
  if (input.flag('with-witnesses') && given === 'report')
    throw usageFailure(
      'a report contains no signatures, so it cannot be combined with --with-witnesses. Use that flag ' +
        "when you make a full export, and then run 'arctic audit verify REPORT --against EXPORT'.",
    );
  const file = input.text('file') ?? '';
  if (given === undefined && /\.csv$/i.test(file))
    context.terminal.note(
      `Warning: ${file} is written as JSON Lines, the default format. For a spreadsheet, add --format report or --format csv.`,
    );
  return given === 'csv' || given === 'report' ? given : 'jsonl';
}

/** The start and the filter that follow from the export that `--after` names. */
async function continuing(context: Context, file: string, asked: Wanted): Promise<Wanted> {
  const previous = await withProgress(context, 'verifying', (show) => previousPart(file, show));
  const { types, actor } = previous.filter;
  const isFiltered = types !== null || actor !== null;
  const subset = { types: asked.types ?? types, actor: asked.actor ?? actor };
  if (isFiltered && !sameSubset(subset, previous.filter))
    throw usageFailure(
      `--after: ${file} was exported with a different --type or --actor, so the series of exports would have gaps. Omit both flags to reuse that file's filter.`,
    );
  if (isFiltered)
    context.terminal.note(
      printable(
        `Note: this export uses the same filter as ${file}: ${filterWords({ ...previous.filter, since: null, until: null }).join(', ')}.`,
      ),
    );
  return {
    ...asked,
    ...continuationOf(previous),
    types: subset.types ?? undefined,
    actor: subset.actor ?? undefined,
  };
}

export const exportHistory: Run = async (context, input) => {
  if (input.flag('all')) return (await import('../audit/collect.ts')).exportBundle(context, input);
  const { terminal } = context;
  const range = readRange(context, input);
  const format = readFormat(context, input);
  const path = input.text('db');
  const key = input.text('key');
  if (key !== undefined && path === undefined)
    throw usageFailure(
      '--key applies only with --db, because a running agent signs exports with its own key. Remove --key, or add --db.',
    );
  const target = input.text('file');
  const after = input.text('after');
  if (after !== undefined && range.since !== undefined)
    throw usageFailure('--after and --since both give the start of the export. Leave one out.');
  const [existing, previous] = [target, after].map((file) =>
    file === undefined ? undefined : statSync(file, { throwIfNoEntry: false }),
  );
  const replaces = existing?.isFile() === true;
  if (replaces && existing.ino === previous?.ino && existing.dev === previous.dev)
    throw usageFailure(
      `--file would replace ${after}, the previous export in the series. Give another name.`,
    );
  if (replaces && terminal.canAsk) await context.confirm(`${target} exists. Replace it?`);
  const source =
    path === undefined ? await agentSource(context) : await fileSource(path, key, context.clock.now());
  try {
    const asked: Wanted = {
      ...range,
      types: input.list('type'),
      actor: await readName(context, input, 'actor', source.find),
      format,
      // A report never has the license.
      ...(format !== 'report' && !input.flag('with-license') && { without_license: true }),
      ...(input.flag('concise') && { concise: true }),
      ...(input.flag('with-witnesses') && { with_witnesses: true }),
    };
    const wanted = after === undefined ? asked : await continuing(context, after, asked);
    const pieces = await source.open(wanted);
    const sink = target === undefined ? stdoutSink(context) : fileSink(target);
    const { bytes, license, empty, extent } = await withProgress(context, 'exporting', (report) =>
      copy(pieces, sink, format, report),
    );
    if (target !== undefined) terminal.note(`${bytes} bytes written to ${target}.`);
    if (replaces) terminal.note(`Note: the earlier ${target} was replaced.`);
    if (empty)
      terminal.note(
        `Warning: the export is empty: no event matches${after === undefined ? '' : ` after ${after}`}${rangeText(range)}.${emptyHint(asked)}`,
      );
    for (const line of extent === undefined ? [] : extentLines(extent)) terminal.note(line);
    for (const line of lossLines(extent?.losses ?? [], 'this host')) terminal.note(line);
    if (license) terminal.note('Warning: this export contains the license, so keep it secret.');
  } finally {
    source.close();
  }
  if (path !== undefined && key === undefined)
    terminal.note(
      'Note: this export is not sealed (signed), so someone could remove events from it unnoticed. To seal it, add --key peer.key or export from the running agent.',
    );
  return EXIT.success;
};
