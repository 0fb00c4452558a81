/** Plain HTTP on the port of an API that has a certificate. */
import type { RequestListener, Server } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Clock } from '../../../events/clock.ts';
import { ArcticError } from '../../../events/errors.ts';
import { HOP_HEADER } from '../auth/hop.ts';
import { hasWholeHello, MAX_HELLO_BYTES, TLS_HANDSHAKE } from './client-hello.ts';
import { errorBody } from './error-answers.ts';

const PUBLIC_PATHS = new Set(['/livez', '/readyz', '/v1/cluster/identity']);
const SECRET_HEADERS = ['authorization', 'x-arctic-recovery'];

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

/** Passes on every request over TLS, and of the plain ones only the public probes. */
export const screenPlain =
  (handler: RequestListener): RequestListener =>
  (request, response) => {
    const { socket, headers, method } = request;
    if (socket instanceof TLSSocket) return handler(request, response);
    const [path = ''] = (request.url ?? '').split('?');
    // Command lines and agents switch to TLS after a hang-up. After an answer they would go on in plain, with their secrets.
    if (
      /^arctic-cli\b/.test(headers['user-agent'] ?? '') ||
      path.startsWith('/v1/peer/') ||
      HOP_HEADER in headers
    )
      return void socket.destroy();
    const hasSecret = SECRET_HEADERS.some((name) => name in headers);
    const reads = method === 'GET' || method === 'HEAD';
    if (reads && PUBLIC_PATHS.has(path) && !hasSecret && !('x-arctic-peer' in headers))
      return handler(request, response);
    const host = /^[\w.:[\]-]{1,260}$/.test(headers.host ?? '') ? headers.host : 'HOST:PORT';
    const url = `https://${host}${/^\/[\w./-]{0,200}$/.test(path) ? path : '/'}`;
    const exposed = hasSecret ? ' Its token was sent unencrypted and was not used.' : '';
    const refusal = new ArcticError(
      'INVALID_REQUEST',
      `this agent refuses the request in plain HTTP.${exposed} Use ${url}`,
    );
    const body = JSON.stringify(errorBody(refusal));
    // No redirect: a client would follow it, and send its token in plain again with every request.
    response.writeHead(refusal.status, {
      'content-type': 'application/json; charset=utf-8',
      'content-length': Buffer.byteLength(body),
      connection: 'close',
    });
    response.end(body);
  };
