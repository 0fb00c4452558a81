/** One connection of a line test: lines of text first, and then perhaps bulk data. */
import type { Socket } from 'node:net';
import type { Clock } from '../vocabulary/clock.ts';

const LONGEST_LINE = 2_048;

export interface Channel {
  readonly socket: Socket;
  send(message: object): void;
  /** The readers reject once the connection has ended. */
  line(): Promise<string>;
  message(): Promise<unknown>;
  /** Discards the next bytes, and gives their number. */
  skip(): Promise<number>;
  /** Closes the connection after `ms`. Replaces the previous limit. */
  limit(ms: number): void;
  close(): void;
}

export const timedOut = (): Error => Object.assign(new Error('timed out'), { code: 'ETIMEDOUT' });

export function createChannel(socket: Socket, clock: Clock): Channel {
  const chunks: AsyncIterator<Buffer> = socket[Symbol.asyncIterator]();
  let unread: Buffer = Buffer.alloc(0);
  let cancelLimit = (): void => {};
  // The readers report errors.
  socket.on('error', () => {});
  socket.once('close', () => cancelLimit());

  async function read(): Promise<Buffer> {
    const next = await chunks.next();
    if (next.done) throw Object.assign(new Error('closed'), { code: 'ECONNRESET' });
    return next.value;
  }

  async function line(): Promise<string> {
    for (;;) {
      const end = unread.subarray(0, LONGEST_LINE).indexOf('\n');
      if (end >= 0) {
        const text = unread.toString('latin1', 0, end).trimEnd();
        unread = unread.subarray(end + 1);
        return text;
      }
      if (unread.length >= LONGEST_LINE) throw new SyntaxError('a line is too long');
      unread = Buffer.concat([unread, await read()]);
    }
  }

  return {
    socket,
    line,
    send: (message) => void socket.write(`${JSON.stringify(message)}\n`),
    message: async () => JSON.parse(await line()),
    async skip() {
      const { length } = unread;
      if (length === 0) return (await read()).length;
      unread = Buffer.alloc(0);
      return length;
    },
    limit(ms) {
      cancelLimit();
      if (!socket.destroyed) cancelLimit = clock.after(ms, () => socket.destroy(timedOut()));
    },
    close: () => void socket.destroy(),
  };
}
