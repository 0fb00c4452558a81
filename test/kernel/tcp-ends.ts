/** Clients and servers of a test, inside other network namespaces. */
import { once } from 'node:events';
import { createServer, isIPv6, type Server, Socket } from 'node:net';
import { loadAddon } from '../../src/native/addon.ts';
import { openDialer, openListener } from '../../src/native/transparent.ts';

const addon = loadAddon();

export function dial(
  netnsPath: string,
  host: string,
  port: number,
  from: { sourcePort?: number } = {},
): Socket {
  const fd = openDialer(addon, { netnsPath, sourceAddress: isIPv6(host) ? '::' : '0.0.0.0', ...from });
  return new Socket({ fd, ...{ manualStart: true } }).on('error', () => undefined).connect({ host, port });
}

/** Neither the server nor its connections keep the process alive. */
export async function serve(
  netnsPath: string,
  address: string,
  port: number,
  handle: (socket: Socket) => void,
): Promise<Server> {
  const server = createServer((socket) => handle(socket.on('error', () => undefined).unref())).unref();
  await once(
    server.listen({ fd: openListener(addon, { netnsPath, address, port }), backlog: 1_024 }),
    'listening',
  );
  return server;
}

/** The server's first words, or the client's error. After `patience` milliseconds: `no answer`, or `connected`. */
export function outcome(socket: Socket, patience = 20_000): Promise<string> {
  return new Promise<string>((resolve) => {
    socket.setTimeout(patience, () => resolve(socket.connecting ? 'no answer' : 'connected'));
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(String(error.code)));
    socket.on('data', (data) => resolve(String(data)));
    socket.on('end', () => resolve('end'));
  }).finally(() => socket.destroy());
}
