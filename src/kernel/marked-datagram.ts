/** One UDP request of the agent itself, whose mark chooses the uplink. */
import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import type { NativeAddon } from '../native/addon.ts';
import { hostInt } from '../native/byte-order.ts';
import { AF_INET, AF_INET6 } from '../native/sockaddr.ts';

const SOCK_DGRAM = 2;
const SOL_SOCKET = 1;
const SO_MARK = 36;

/** Gives `heard` each reply from that address and port, or nothing after an error; never at once. Returns the function that closes. */
export function sendMarked(
  addon: NativeAddon,
  to: { readonly address: string; readonly port: number; readonly mark: number },
  request: Buffer,
  heard: (reply?: Buffer) => void,
): () => void {
  const isSix = isIPv6(to.address);
  const fd = addon.socket(isSix ? AF_INET6 : AF_INET, SOCK_DGRAM, 0);
  if (fd < 0 || (to.mark !== 0 && addon.setsockopt(fd, SOL_SOCKET, SO_MARK, hostInt(to.mark)) < 0)) {
    if (fd >= 0) addon.close(fd);
    const failure = setImmediate(heard);
    return () => clearImmediate(failure);
  }
  const socket = createSocket(isSix ? 'udp6' : 'udp4');
  socket.on('message', (reply) => heard(reply));
  socket.on('error', () => heard());
  socket.on('connect', () => socket.send(request));
  socket.bind({ fd, exclusive: true }).connect(to.port, to.address);
  return () => void socket.close();
}
