import { once } from 'node:events';
import { closeSync, fsyncSync, openSync, renameSync, rmSync, statSync, writeSync } from 'node:fs';
import { createCsvRows } from '../../events/audit/csv.ts';
import type { AuditOptions } from '../../events/audit/export.ts';
import { splitLink } from '../../events/audit/format.ts';
import { containsLicense } from '../../events/audit/selection.ts';
import { EXIT } from '../../events/errors.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { connectionFailure, Failure, systemReason, usageFailure } from '../failure.ts';
import { emptyHint, type Find, findOn, type Range, rangeText, readName, readRange } from '../filters.ts';
import type { Input } from '../input.ts';
import { mebibytes, type Report, withProgress } from '../progress.ts';

type Piece = string | Uint8Array;
type Format = AuditOptions['format'];

interface Wanted extends Range {
  readonly types: readonly string[] | undefined;
  readonly actor: string | undefined;
  readonly format: Format;
  readonly without_license?: true;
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
    open: ({ types, ...query }) => client.open('/v1/audit', { query: { ...query, type: types?.join(',') } }),
    close() {},
  };
}

async function fileSource(path: string, keyPath: string | undefined, now: number): Promise<Source> {
  const [
    { openLogReader },
    { exportAudit },
    { expectTypes },
    { createChanges },
    { directoryOf },
    { readPeerKey },
  ] = await Promise.all([
    import('../../events/log/log.ts'),
    import('../../events/audit/export.ts'),
    import('../../events/wanted-types.ts'),
    import('../../projections/change.ts'),
    import('../../projections/directory.ts'),
    import('../../src/identity/peer-key.ts'),
  ]);
  const key = keyPath === undefined ? undefined : readPeerKey(keyPath);
  if (keyPath !== undefined && key === undefined) throw usageFailure(`--key: there is no file ${keyPath}.`);
  const log = openLogReader({ path });
  return {
    find: (name, as) => directoryOf(log).find(name, as),
    async open({ since = null, until = null, types = null, actor = null, format, ...rest }) {
      if (key !== undefined && key.peerId !== log.origin)
        throw usageFailure(
          `--key: ${keyPath} is the key of ${key.peerId}, but ${path} is the log of ${log.origin}.`,
        );
      if (types !== null) expectTypes(types, log);
      const filter = { since, until, types, actor, ...rest };
      return exportAudit(log, createChanges(), { format, filter, exportedAtMs: now, seal: key });
    },
    close: () => log.close(),
  };
}

/** Characters kept of the end of an export. Its trailer names every chain, so it may be long. */
const TAIL = 256 * 1024;
/** More than `containsLicense` needs to see at once. */
const OVERLAP = 32;

/** Judges an export by its end; undefined if it broke off. A report has no trailer: the transport reports a break. */
function endOf(tail: string, format: Format): { readonly empty: boolean } | undefined {
  const lines = tail.trimEnd().split(/\r?\n/).slice(-2);
  if (format === 'report') return tail.endsWith('"\r\n') ? { empty: lines.length === 1 } : undefined;
  const cores = lines.map(
    (line) => splitLink((format === 'csv' ? createCsvRows().read(line)?.record : line) ?? '')?.core ?? '',
  );
  if (!/^\{"line":\d+,"kind":"(trailer|seal)"/.test(cores.at(-1) ?? '')) return undefined;
  return { empty: cores.some((core) => /^\{"line":\d+,"kind":"trailer","events":0,/.test(core)) };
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
        for (let at = 0; at < bytes.length; ) at += writeSync(file, bytes, at);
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
    context.terminal.data(piece);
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
  let bytes = 0;
  let license = false;
  try {
    // A piece may end inside a character.
    const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
    for await (const piece of pieces) {
      const text = typeof piece === 'string' ? piece : decoder.decode(piece, { stream: true });
      bytes += Buffer.byteLength(piece);
      license ||= containsLicense(tail.slice(-OVERLAP) + text);
      tail = tail.slice(-TAIL) + text;
      await sink.write(text);
      report(`${mebibytes(bytes)} exported`);
    }
    const end = endOf(tail, format);
    if (end === undefined)
      throw connectionFailure('the export broke off before its end; run the command again.');
    sink.finish();
    return { bytes, license, ...end };
  } catch (error) {
    sink.abandon();
    throw error;
  }
}

function readFormat(context: Context, input: Input): Format {
  const given = input.text('format');
  const file = input.text('file') ?? '';
  if (given === undefined && /\.csv$/i.test(file))
    context.terminal.note(
      `Warning: ${file} gets JSON Lines, the default format. For a spreadsheet, add --format report or --format csv.`,
    );
  return given === 'csv' || given === 'report' ? given : 'jsonl';
}

export const exportHistory: Run = async (context, input) => {
  const { terminal } = context;
  const range = readRange(context, input);
  const format = readFormat(context, input);
  const path = input.text('db');
  const key = input.text('key');
  if (key !== undefined && path === undefined)
    throw usageFailure(
      '--key seals the export of a file; a running agent seals its own. Leave it out, or give --db.',
    );
  const target = input.text('file');
  const replaces = target !== undefined && statSync(target, { throwIfNoEntry: false })?.isFile() === true;
  if (replaces && terminal.canAsk) await context.confirm(`${target} exists. Replace it?`);
  const source =
    path === undefined ? await agentSource(context) : await fileSource(path, key, context.clock.now());
  try {
    const wanted: Wanted = {
      ...range,
      types: input.list('type'),
      actor: await readName(context, input, 'actor', source.find),
      format,
      ...(input.flag('without-license') && { without_license: true }),
    };
    const pieces = await source.open(wanted);
    const sink = target === undefined ? stdoutSink(context) : fileSink(target);
    const { bytes, license, empty } = await withProgress(context, 'exporting', (report) =>
      copy(pieces, sink, format, report),
    );
    if (target !== undefined) terminal.note(`${bytes} bytes written to ${target}.`);
    if (replaces) terminal.note(`Note: the earlier ${target} was replaced.`);
    if (empty)
      terminal.note(`Warning: the export is empty: no event matches${rangeText(range)}.${emptyHint(wanted)}`);
    if (license)
      terminal.note(
        'Warning: this export contains the license. With it any host can join, unless `arctic cluster close` was run. --without-license leaves it out.',
      );
  } finally {
    source.close();
  }
  if (path !== undefined && key === undefined && format !== 'report')
    terminal.note(
      'Note: this export is not sealed, so events can be removed from it unnoticed. To seal it, add --key peer.key or export from the running agent.',
    );
  return EXIT.success;
};
