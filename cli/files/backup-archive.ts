import { createHash } from 'node:crypto';
import {
  chmodSync,
  closeSync,
  copyFileSync,
  createReadStream,
  createWriteStream,
  existsSync,
  fsyncSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGunzip, createGzip } from 'node:zlib';
import { accountBehind, accountOver, asOwner } from '../../events/log/owner.ts';
import { ownCertificatePaths } from '../../src/identity/own-certificate.ts';
import type { TlsFiles } from '../../src/settings.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { errorCode, Failure, systemReason } from '../failure.ts';
import { isRow } from '../fields.ts';
import { percent, type Report } from '../output/progress.ts';
import { markBackup } from './backup-mark.ts';
import { readBounded } from './bounded-read.ts';
import { readTar, type TarEntry, writeTar } from './tar.ts';
import { temporarily } from './temporary.ts';

const FORMAT = 'arctic-backup-1';
const DATABASE = 'arctic.db';
const KEY = 'peer.key';
const MANIFEST = 'manifest.json';
export const SETTINGS = 'arctic.env';
export const ROOTS = 'trust-roots';
/** The API's certificate and key, wherever the host keeps them. */
export const TLS = { cert: 'api.crt', key: 'api.key' } as const;
/** What a backup may hold; a name of an archive is a path on this host, so nothing else is taken from one. */
const NAMES =
  /^(manifest\.json|arctic\.db|peer\.key|arctic\.env|api\.(crt|key)|trust-roots\/[A-Za-z0-9._-]+\.pub)$/;
const MAX_MANIFEST_BYTES = 1024 * 1024;

export interface Manifest {
  readonly format: typeof FORMAT;
  readonly created_at: string;
  readonly version: string;
  readonly peer_id: string;
  /** Position of the newest event. */
  readonly head: number;
  readonly files: readonly { readonly name: string; readonly sha256: string }[];
}

async function sha256Of(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  return hash.digest('hex');
}

/** Opened at once: a failed pipeline does not wait for its file, which could then appear after the clean-up. */
const createPrivate = (path: string) => createWriteStream(path, { fd: openSync(path, 'wx', 0o600) });

/** Writes through a private temporary file, so that FILE is whole or not there. */
export async function writeArchive(
  file: string,
  entries: readonly TarEntry[],
  onBytes?: (bytes: number) => void,
): Promise<void> {
  const temporary = join(dirname(file), `.${basename(file)}.${process.pid}`);
  try {
    await temporarily(temporary, async () => {
      const gzip = createGzip();
      await pipeline(
        writeTar(entries),
        gzip.on('drain', () => onBytes?.(gzip.bytesWritten)),
        createPrivate(temporary),
      );
      renameSync(temporary, file);
    });
  } catch (error) {
    throw new Failure(EXIT.general, `cannot write ${file}: ${systemReason(error)}.`, [], { cause: error });
  }
}

export interface Source {
  readonly dataDir: string;
  readonly configDir: string;
  readonly tls: Pick<TlsFiles, 'certPath' | 'keyPath'> | undefined;
  readonly version: string;
  /** Milliseconds since the epoch. */
  readonly now: number;
}

/** The place for root's temporary copies of a log. The agent's user could replace a directory in its DATA_DIR. */
export const scratchPlace = (dataDir: string): string => (accountOver(dataDir) ? '/var/tmp' : dataDir);

/** For the uncompressed copy: in the scratch place if that leaves the agent as much room again, otherwise beside the archive. */
function makeWorkDirectory(file: string, dataDir: string): string {
  const sizeOf = (name: string) => statSync(join(dataDir, name), { throwIfNoEntry: false })?.size ?? 0;
  const scratch = scratchPlace(dataDir);
  const { bavail, bsize } = statfsSync(scratch);
  const hasRoom = bavail * bsize > 2 * (sizeOf(DATABASE) + sizeOf(`${DATABASE}-wal`));
  const place = hasRoom ? scratch : dirname(file);
  try {
    return mkdtempSync(join(place, '.backup-'));
  } catch (error) {
    throw new Failure(EXIT.general, `cannot write to ${place}: ${systemReason(error)}.`, [], {
      cause: error,
    });
  }
}

/** A verified copy of the log of one moment, the key it is written with, and what else the host cannot do without. */
export async function makeBackup(file: string, source: Source, report: Report): Promise<Manifest> {
  const { dataDir, configDir, now } = source;
  const own = ownCertificatePaths(configDir);
  const tls = source.tls ?? (existsSync(own.certPath) && existsSync(own.keyPath) ? own : undefined);
  const [{ backUpLog }, { openLogReader }] = await Promise.all([
    import('../../events/log/backup.ts'),
    import('../../events/log/log.ts'),
  ]);
  const work = makeWorkDirectory(file, dataDir);
  return temporarily(work, async () => {
    const copy = join(work, DATABASE);
    await backUpLog(join(dataDir, DATABASE), copy, (done, all) =>
      report(`copying the event log: ${percent(done, all)}`),
    );
    report('checking the copy');
    const log = openLogReader({ path: copy, verify: 'tail' });
    const { origin, head } = log;
    log.close();
    /** A file that the agent's user can replace is read once, with that user's rights. */
    const secured = (name: string, path: string): string => {
      const account = accountOver(path);
      if (account === undefined || account.uid !== (accountOver(dataDir) ?? accountBehind(dataDir))?.uid)
        return path;
      const content = asOwner(path, () => readBounded(path));
      writeFileSync(join(work, name), content, { mode: 0o600 });
      return join(work, name);
    };
    const roots = join(configDir, ROOTS);
    const files = [
      { name: DATABASE, path: copy, mode: 0o600 },
      { name: KEY, path: secured(KEY, join(dataDir, KEY)), mode: 0o600 },
      { name: SETTINGS, path: join(configDir, SETTINGS), mode: 0o600 },
      ...(tls
        ? [
            { name: TLS.cert, path: secured(TLS.cert, tls.certPath), mode: 0o600 },
            { name: TLS.key, path: secured(TLS.key, tls.keyPath), mode: 0o600 },
          ]
        : []),
      ...(existsSync(roots) ? readdirSync(roots) : []).map((name) => ({
        name: `${ROOTS}/${name}`,
        path: join(roots, name),
        mode: 0o644,
      })),
    ].filter(({ name, path }) => NAMES.test(name) && existsSync(path));
    const manifest: Manifest = {
      format: FORMAT,
      created_at: new Date(now).toISOString(),
      version: source.version,
      peer_id: origin,
      head,
      files: await Promise.all(files.map(async ({ name, path }) => ({ name, sha256: await sha256Of(path) }))),
    };
    const { size } = statSync(copy);
    const mtime = Math.floor(now / 1000);
    await writeArchive(
      file,
      [
        {
          name: MANIFEST,
          mode: 0o600,
          mtime,
          content: Buffer.from(`${JSON.stringify(manifest, null, 2)}\n`),
        },
        ...files.map(({ name, path, mode }) => ({
          name,
          mode,
          mtime,
          content: { path, size: statSync(path).size },
        })),
      ],
      (bytes) => report(`compressing: ${percent(bytes, size)}`),
    );
    markBackup(dataDir, origin);
    return manifest;
  });
}

const refuse = (file: string, why: string, cause?: unknown): never => {
  throw new Failure(EXIT.general, `${file} is not a backup that can be restored: ${why}.`, [], { cause });
};

function parseManifest(file: string, text: string): Manifest {
  let found: unknown;
  try {
    found = JSON.parse(text);
  } catch (error) {
    return refuse(file, 'its manifest is not JSON', error);
  }
  if (!isRow(found) || found['format'] !== FORMAT || !Array.isArray(found['files']))
    return refuse(file, `its manifest is not in the format ${FORMAT}`);
  return found as unknown as Manifest;
}

/** Unpacks a backup into a private directory and checks every byte of it. The caller removes the directory. */
export async function openBackup(file: string, into: string): Promise<Manifest> {
  let manifest: Manifest | undefined;
  try {
    const unpacked = createReadStream(file).on('error', (error) => gunzip.destroy(error));
    const gunzip = createGunzip();
    unpacked.pipe(gunzip);
    for await (const { name, size, content } of readTar(gunzip)) {
      if (!NAMES.test(name)) return refuse(file, `it holds '${name}'`);
      const path = join(into, name);
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      if (name === MANIFEST && size > MAX_MANIFEST_BYTES) return refuse(file, 'its manifest is too large');
      await pipeline(content, createPrivate(path));
      if (name === MANIFEST) manifest = parseManifest(file, readFileSync(path, 'utf8'));
    }
  } catch (error) {
    if (error instanceof Failure) throw error;
    const why = error instanceof RangeError ? error.message : systemReason(error);
    return refuse(file, why, error);
  }
  if (manifest === undefined) return refuse(file, 'it has no manifest');
  for (const name of [DATABASE, KEY])
    if (!manifest.files.some((one) => one.name === name)) return refuse(file, `it has no ${name}`);
  for (const { name, sha256 } of manifest.files) {
    const path = join(into, name);
    if (!NAMES.test(name) || !existsSync(path) || (await sha256Of(path)) !== sha256)
      return refuse(file, `${name} was altered or is missing`);
  }
  return manifest;
}

/** Moves the log and key of a backup into a directory on the file system of DATA_DIR. */
export function stage(from: string, into: string): void {
  for (const [source, target] of [KEY, DATABASE].map(
    (name) => [join(from, name), join(into, name)] as const,
  )) {
    try {
      renameSync(source, target);
    } catch (error) {
      if (errorCode(error) !== 'EXDEV') throw error;
      copyFileSync(source, target);
      const file = openSync(target, 'r');
      fsyncSync(file);
      closeSync(file);
    }
  }
}

/** Puts the log and key aside that are there, and the staged ones in their place, by renames alone. The log must not be open. */
export function putInPlace(from: string, dataDir: string, aside: string): void {
  for (const name of [DATABASE, `${DATABASE}-wal`, `${DATABASE}-shm`, KEY]) {
    const path = join(dataDir, name);
    if (!existsSync(path)) continue;
    mkdirSync(aside, { recursive: true, mode: 0o700 });
    renameSync(path, join(aside, name));
  }
  for (const name of [KEY, DATABASE]) {
    chmodSync(join(from, name), 0o600);
    renameSync(join(from, name), join(dataDir, name));
  }
}
