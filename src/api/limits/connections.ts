import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import { networkOf } from '../../identity/network.ts';
import type { Clock } from '../../vocabulary/clock.ts';

const LIMITS = {
  total: 4_096,
  /** A whole site behind one NAT fits, and still no single host can take every connection. */
  perNetwork: 512,
};
/** Requests on one connection that await their answers. Node reads on without limit while an earlier one is unanswered. */
const MOST_PIPELINED = 32;
/** A flood is one line in the log a minute, not one a connection. */
const REPORT_EVERY_MS = 60_000;

interface Connection {
  readonly socket: Socket;
  /** The request that is being answered. */
  request?: IncomingMessage | undefined;
  unanswered: number;
}

/** The same for a TCP socket and the TLS socket on top of it. */
const keyOf = (socket: Socket): string =>
  `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`;
const networkBehind = (socket: Socket): string => networkOf(socket.remoteAddress ?? 'unknown');

function longestIdle(held: ReadonlyMap<string, Connection>): readonly [string, Connection] | undefined {
  for (const entry of held) if (entry[1].request?.complete !== true) return entry;
  return undefined;
}

/**
 * Bounds the connections, in total and from one network. At a limit the longest idle connection makes room, so idle clients lock
 * nobody out. A connection whose request is still incomplete counts as idle.
 */
export function limitConnections(
  server: Server,
  deps: { readonly clock: Clock; readonly warn: (fields: object, text: string) => void },
  limits = LIMITS,
): void {
  /** By network; within a network, the least recently used comes first. */
  const networks = new Map<string, Map<string, Connection>>();
  let total = 0;
  let reportedAt = Number.NEGATIVE_INFINITY;

  const forget = (network: string, key: string, socket: Socket): void => {
    const held = networks.get(network);
    if (held?.get(key)?.socket !== socket) return;
    held.delete(key);
    total -= 1;
    if (held.size === 0) networks.delete(network);
  };
  const closeIdle = ([network, held]: readonly [string, Map<string, Connection>]): boolean => {
    const idle = longestIdle(held);
    if (idle === undefined) return false;
    const [key, { socket }] = idle;
    forget(network, key, socket);
    socket.destroy();
    if (deps.clock.monotonic() - reportedAt >= REPORT_EVERY_MS) {
      reportedAt = deps.clock.monotonic();
      deps.warn(
        { network, connections: held.size },
        'too many connections from one network; idle ones are closed',
      );
    }
    return true;
  };

  server.on('connection', (socket: Socket) => {
    const network = networkBehind(socket);
    const key = keyOf(socket);
    const held = networks.get(network) ?? new Map<string, Connection>();
    // A client may reuse its port before the end of its last connection is reported.
    if (!held.delete(key)) total += 1;
    networks.set(network, held.set(key, { socket, unanswered: 0 }));
    socket.once('close', () => forget(network, key, socket));
    // The new connection is idle too: it is the one to go when all others are busy.
    if (held.size > limits.perNetwork) closeIdle([network, held]);
    else if (total > limits.total) [...networks].sort(([, a], [, b]) => b.size - a.size).some(closeIdle);
  });
  server.prependListener('request', (request, response) => {
    const key = keyOf(request.socket);
    const held = networks.get(networkBehind(request.socket));
    const connection = held?.get(key);
    if (held === undefined || connection === undefined) return;
    held.delete(key);
    held.set(key, connection);
    connection.request = request;
    if (++connection.unanswered > MOST_PIPELINED) request.socket.destroy();
    response.once('close', () => {
      connection.unanswered -= 1;
      if (connection.request === request) connection.request = undefined;
    });
  });
}
