/** Plain HTTP and TLS on one port. */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../vocabulary/clock.ts';
import { hasWholeHello, MAX_HELLO_BYTES, TLS_HANDSHAKE } from './client-hello.ts';

export interface SharedPort {
  /** Closes the connections that have sent nothing. The HTTP server does not know them yet. */
  closeSilent(): void;
  /** Also closes unfinished TLS handshakes. */
  closeAll(): void;
}

/**
 * Lets a new HTTPS server take plain connections too, told apart by their first byte. Both kinds reach the same HTTP parser,
 * so the server's limits hold for both.
 *
 * Node has no event for the signature that answers a TLS 1.2 hello. So TLS starts only once the hello is whole, right after the
 * server's event `clientHello`, whose listeners may close the socket.
 */
export function sharePort(server: Server, clock: Pick<Clock, 'after'>, firstByteMs: number): SharedPort {
  const startTls = server.listeners('connection');
  const open = new Set<Socket>();
  const silent = new Set<Socket>();
  server.removeAllListeners('connection');
  server.on('connection', (socket: Socket) => {
    const drop = () => void socket.destroy();
    const cancel = clock.after(firstByteMs, drop);
    open.add(socket);
    silent.add(socket);
    socket.on('error', drop);
    socket.once('close', () => {
      cancel();
      open.delete(socket);
      silent.delete(socket);
    });
    let first = Buffer.alloc(0);
    socket.on('data', function begin(more: Buffer) {
      silent.delete(socket);
      first = Buffer.concat([first, more]);
      const isTls = first[0] === TLS_HANDSHAKE;
      if (isTls && !hasWholeHello(first)) return first.length > MAX_HELLO_BYTES ? drop() : undefined;
      cancel();
      socket.off('data', begin).pause().unshift(first);
      first = Buffer.alloc(0);
      if (isTls) {
        server.emit('clientHello', socket);
        if (!socket.destroyed) for (const listener of startTls) listener.call(server, socket);
      } else {
        server.emit('secureConnection', socket);
        socket.resume();
      }
    });
  });
  const close = (sockets: ReadonlySet<Socket>) => () => {
    for (const socket of sockets) socket.destroy();
  };
  return { closeSilent: close(silent), closeAll: close(open) };
}
