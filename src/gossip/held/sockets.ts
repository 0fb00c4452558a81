/** The steps on one socket: the CONNECT request and its answer, the byte that wakes a spare, and TLS. */
import { type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';

/** Never resolves (RFC 6761), so a proxy on the way has nothing to dial. */
export const HELD_TARGET = 'held.arctic.invalid:1';
const HEADER = 'arctic-sealed';

/** The taker of a spare sends it, and the holder sends it back. */
export const WAKE = Buffer.of(1);

/** The code tells HTTP clients that no request has left. */
export const noWay = (reason: string, options?: ErrorOptions): Error =>
  Object.assign(new Error(reason, options), { code: 'EHOSTUNREACH' });

/** Whether `secure` failed because the other end closed the connection. */
export const wasClosed = ({ cause }: Error): boolean =>
  cause instanceof Error && 'code' in cause && (cause.code === 'ECONNRESET' || cause.code === 'EPIPE');

export const sealedOf = ({ headers }: IncomingMessage): Buffer =>
  Buffer.from(String(headers[HEADER] ?? ''), 'base64');

export function sendConnect(socket: Socket, sealed: Uint8Array): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request({
      method: 'CONNECT',
      path: HELD_TARGET,
      headers: { host: HELD_TARGET, [HEADER]: Buffer.from(sealed).toString('base64') },
      createConnection: () => socket,
    })
      .on('connect', (answer, _, head) => {
        if (head.length > 0) socket.unshift(head);
        resolve(answer);
      })
      .on('error', reject)
      .end();
  });
}

export function answerConnect(socket: Socket, sealed: Uint8Array): void {
  socket.write(`HTTP/1.1 200 OK\r\n${HEADER}: ${Buffer.from(sealed).toString('base64')}\r\n\r\n`);
}

export function refuseConnect(socket: Socket, status: string): void {
  socket.end(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`, () => socket.destroy());
}

/** Calls `done` once: with true after WAKE, with false after any other byte or the end of the socket, which is then closed. */
export function awaitWake(socket: Socket, done: (woken: boolean) => void): void {
  const end = (woken: boolean): void => {
    socket.off('readable', read).off('end', broken).off('close', broken);
    if (!woken) socket.destroy();
    done(woken);
  };
  const broken = (): void => end(false);
  const read = (): void => {
    const byte: Buffer | null = socket.read(1);
    if (byte !== null) end(byte.equals(WAKE));
  };
  if (socket.destroyed) queueMicrotask(broken);
  else socket.on('readable', read).on('end', broken).on('close', broken);
}

/** No address leads to the peer, so only the fingerprint of its certificate identifies it. */
export function secure(socket: Socket, certificate: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const secured = connectTls({ socket, rejectUnauthorized: false });
    secured.on('error', (cause: NodeJS.ErrnoException) =>
      reject(noWay(`its TLS handshake failed (${cause.code ?? cause.message})`, { cause })),
    );
    secured.once('close', () => reject(noWay('its TLS handshake failed')));
    secured.once('secureConnect', () => {
      if (secured.getPeerX509Certificate()?.fingerprint256 === certificate) return resolve(secured);
      reject(noWay('its certificate is not the one that it announced'));
      secured.destroy();
    });
  });
}
