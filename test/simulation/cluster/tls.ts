/** The simulated network has no eavesdropper, so its sockets only claim to have TLS. Every host has the same certificate. */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import tls from 'node:tls';
import type { MemorySocket } from './socket.ts';
import { replace } from './time.ts';

export const CERTIFICATE = join(import.meta.dirname, '../../unit/api/tls/test.crt');

/** Gives the function that brings real TLS back. */
export function skipHandshakes(): () => void {
  const certificate = new X509Certificate(readFileSync(CERTIFICATE));
  function connect({ socket }: { socket: MemorySocket }) {
    queueMicrotask(() => socket.emit('secureConnect'));
    return Object.assign(socket, { getPeerX509Certificate: () => certificate });
  }
  return replace([tls, 'connect', connect]);
}
