import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/**
 * The accepted TCP socket itself, or the one under a TLS socket. Node has only a private field for that. If a version of Node lacks it,
 * the connection is closed, because no check could tell who its client is.
 */
export function tcpSocketOf(socket: Socket): Socket | undefined {
  if (!(socket instanceof TLSSocket)) return socket;
  const { _parent: under } = socket as { readonly _parent?: Socket | null };
  if (under == null) socket.destroy();
  return under ?? undefined;
}
