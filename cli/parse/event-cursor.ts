import { statSync } from 'node:fs';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import type { Client } from '../client/client.ts';
import { configurationFailure, systemReason } from '../failure.ts';
import { readBounded } from '../files/bounded-read.ts';
import type { Terminal } from '../output/terminal.ts';

/** The id shows whether the position still means the same event. Position 0 is the start of any log. */
interface Mark {
  readonly position: number;
  readonly id: string;
}

const START: Mark = { position: 0, id: 'start' };
/** Each save waits for the disk. After a crash, at most this many events are printed again. */
const MOST_UNSAVED = 500;

/** The `--cursor-file` of `events tail`. It never runs ahead of the output, so every event is printed at least once. */
export function openCursor(path: string, client: Client, terminal: Terminal) {
  let mark = readMark(path);
  let unsaved = 0;

  const markAt = async (position: number): Promise<Mark> => {
    if (position === 0) return START;
    const query = { until: String(position), order: 'desc', limit: 1 };
    return (await client.get('/v1/events', { query })).events[0] ?? START;
  };

  async function save(): Promise<void> {
    if (unsaved === 0 || mark === undefined) return;
    await terminal.flush();
    try {
      writePrivateFile(path, `${mark.position} ${mark.id}\n`, { replace: true });
    } catch (error) {
      const reason = systemReason(error instanceof Error ? error.cause : error);
      throw configurationFailure(`cannot write the cursor file ${path}: ${reason}.`);
    }
    unsaved = 0;
  }

  async function passed(event: Mark): Promise<void> {
    mark = event;
    if (++unsaved >= MOST_UNSAVED) await save();
  }

  return {
    save,
    passed,
    /** The position to continue after; undefined while there is no cursor. */
    async resume(): Promise<number | undefined> {
      if (mark === undefined) return undefined;
      const found = await markAt(mark.position);
      if (found.id === mark.id && found.position === mark.position) return mark.position;
      terminal.note(
        `Note: the cursor in ${path} does not match this log. Either the log was restored, or the cursor is from another host. Printing from the first event.`,
      );
      await passed(START);
      return 0;
    },
    /** Records where a first run begins, before it prints. */
    async begin(position: number): Promise<void> {
      await passed(mark ?? (await markAt(position)));
      await save();
    },
    /** Saves whenever the reader has printed a chunk and asks for the next. */
    async *savingBetween(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of chunks) {
        yield chunk;
        await save();
      }
    },
  };
}

function readMark(path: string): Mark | undefined {
  let text: string;
  try {
    // Saving replaces the file, which must not happen to a device such as /dev/null.
    if (!statSync(path).isFile()) throw new Error('it is not a regular file');
    text = readBounded(path).toString().trim();
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw configurationFailure(`cannot read the cursor file ${path}: ${systemReason(error)}.`);
  }
  if (text === '') return undefined;
  const [, position, id] = /^(\d{1,15}) (start|evt_\w+)$/.exec(text) ?? [];
  if (id === undefined)
    throw configurationFailure(
      `${path} is not a cursor file. Specify a different file, or delete ${path} to start again.`,
    );
  return { position: Number(position), id };
}
