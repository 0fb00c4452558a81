import type { Socket } from 'node:net';
import { loadAddon } from './addon.ts';
import { readHost64 } from './byte-order.ts';

const IPPROTO_TCP = 6;
const TCP_INFO = 11;
/** Offset of tcpi_bytes_acked in struct tcp_info (linux/tcp.h). */
const BYTES_ACKED = 120;

/** Of a TCP or TLS socket; -1 once it is closed. */
export const descriptorOf = (socket: Socket): number =>
  (socket as { readonly _handle?: { readonly fd: number } | null })._handle?.fd ?? -1;

/** Bytes that the other end of a TCP or TLS socket has acknowledged; 0 once the socket is closed. */
export function acknowledgedBytes(socket: Socket): number {
  const fd = descriptorOf(socket);
  const info = Buffer.alloc(BYTES_ACKED + 8);
  if (fd >= 0) loadAddon().getsockopt(fd, IPPROTO_TCP, TCP_INFO, info);
  return Number(readHost64(info, BYTES_ACKED));
}
