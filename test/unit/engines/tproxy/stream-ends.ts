/** Reading test sockets to their end. Not `for await`: it destroys the socket, and the other direction with it. */
import { createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { getSystemErrorName } from 'node:util';
import { loadAddon } from '../../../../src/native/addon.ts';
import { hostInt, readHostInt32 } from '../../../../src/native/byte-order.ts';

const addon = loadAddon();
const SOL_SOCKET = 1;
const SO_ERROR = 4;
const SO_LINGER = 13;
const SO_MARK = 36;

/** Node has no public way to it. -1 once the socket is closed. */
const descriptorOf = (socket: Socket): number =>
  (socket as { readonly _handle?: { readonly fd: number } | null })._handle?.fd ?? -1;

function readOption(socket: Socket, option: number): number {
  const value = Buffer.alloc(4);
  addon.getsockopt(descriptorOf(socket), SOL_SOCKET, option, value);
  return readHostInt32(value, 0) >>> 0;
}

export const readMark = (socket: Socket): number => readOption(socket, SO_MARK);

/** Closes with RST, also after FIN, when `resetAndDestroy` fails. */
export function resetSocket(socket: Socket): void {
  addon.setsockopt(descriptorOf(socket), SOL_SOCKET, SO_LINGER, Buffer.concat([hostInt(1), hostInt(0)]));
  socket.destroy();
}

/** Hands on what comes until FIN; rejects on a reset. */
export function consume(socket: Socket, take: (chunk: Buffer) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.on('data', take);
    socket.resume();
    socket.on('error', reject);
    socket.on('end', () => {
      // libuv reports a reset right behind data as an orderly end.
      const errno = readOption(socket, SO_ERROR);
      if (errno === 0) resolve();
      else reject(new Error(getSystemErrorName(-errno)));
    });
  });
}

/** Everything until FIN; rejects on a reset. */
export async function readAll(socket: Socket): Promise<Buffer> {
  const chunks: Buffer[] = [];
  await consume(socket, (chunk) => chunks.push(chunk));
  return Buffer.concat(chunks);
}

/** SHA-256 of everything until FIN. */
export async function digest(socket: Socket): Promise<string> {
  const hash = createHash('sha256');
  await consume(socket, (chunk) => hash.update(chunk));
  return hash.digest('hex');
}

/** The errno name the socket fails with, or `end`; an end that hides a reset counts as one. */
export async function failure(socket: Socket): Promise<string> {
  try {
    await consume(socket, () => undefined);
    return 'end';
  } catch (error) {
    if (error instanceof Error && 'code' in error) return String(error.code);
    return error instanceof Error ? error.message : String(error);
  }
}

export async function until(
  holds: () => boolean | Promise<boolean>,
  what: string,
  seconds = 10,
): Promise<void> {
  for (let tries = 0; tries < seconds * 50; tries += 1) {
    if (await holds()) return;
    await sleep(20);
  }
  throw new Error(`never: ${what}`);
}
