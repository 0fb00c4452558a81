/** The engine's listening sockets, bound for IPv4 and, where the host has it, IPv6; the caller starts listening. */
import { type NativeAddon, SystemCallError, systemCall } from '../../native/addon.ts';
import { hostInt } from '../../native/byte-order.ts';
import { decodeSockaddr, SOCKADDR_LENGTH } from '../../native/sockaddr.ts';
import { openListener } from '../../native/transparent.ts';

export interface BoundListener {
  readonly fd: number;
  readonly port: number;
}

const SOL_SOCKET = 1;
const SO_OOBINLINE = 10;
const SO_LINGER = 13;
const IPPROTO_TCP = 6;
const TCP_CONGESTION = 13;

export const BACKLOG = 16_384;
/** The largest buffer of a link: `kMost` of src/native/relay/link/memory.cc. */
const CARRIER_BUFFER = 128 * 1024 * 1024;

/** As an operator can free it or choose another: both ports follow TPROXY_PORT. */
export const portInWords = (port: number): string =>
  `TCP port ${port} (another program may hold it; see TPROXY_PORT)`;

/** For redirected connections. Throws SystemCallError. */
export function bindCaptured(addon: NativeAddon, port: number): readonly BoundListener[] {
  return bindBoth(addon, port, (address, chosen) => {
    const fd = openListener(addon, { address, port: chosen, transparent: true });
    // Accepted connections inherit both options. A linger time of 0 resets them if the agent is killed: a FIN would tell the
    // client that it has all the data. An urgent byte stays in its place in the stream (RFC 6093 section 3.1).
    addon.setsockopt(fd, SOL_SOCKET, SO_LINGER, Buffer.concat([hostInt(1), hostInt(0)]));
    addon.setsockopt(fd, SOL_SOCKET, SO_OOBINLINE, hostInt(1));
    return fd;
  });
}

/** For peers' carriers; the buffer is set before listen, because it decides the window scale. Throws SystemCallError. */
export function bindCarriers(addon: NativeAddon, port: number, mark: number): readonly BoundListener[] {
  return bindBoth(addon, port, (address, chosen) => {
    const fd = openListener(addon, {
      address,
      port: chosen,
      mark,
      receiveBuffer: CARRIER_BUFFER,
    });
    // Accepted links begin as on a short path (src/native/relay/link/congestion.h). A kernel that refuses keeps its default.
    addon.setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, Buffer.from('cubic'));
    return fd;
  });
}

/** The carrier listeners of the agent before. Answers undefined, and closes them, unless they have this port. */
export function inheritCarriers(
  addon: NativeAddon,
  fds: readonly number[],
  port: number,
): readonly BoundListener[] | undefined {
  if (fds.length > 0 && fds.every((fd) => portOf(addon, fd) === port)) return fds.map((fd) => ({ fd, port }));
  for (const fd of fds) addon.close(fd);
  return undefined;
}

function bindBoth(
  addon: NativeAddon,
  port: number,
  open: (address: string, port: number) => number,
): readonly BoundListener[] {
  const bound: BoundListener[] = [];
  try {
    for (const address of ['0.0.0.0', '::']) {
      let fd: number;
      try {
        fd = open(address, bound[0]?.port ?? port);
      } catch (error) {
        if (address === '::' && isWithoutIpv6(error)) break;
        throw error;
      }
      bound.push({ fd, port: portOf(addon, fd) });
    }
  } catch (error) {
    for (const { fd } of bound) addon.close(fd);
    if (error instanceof SystemCallError && error.code === 'EADDRINUSE')
      throw new SystemCallError('bind', error.errno, portInWords(port));
    throw error;
  }
  return bound;
}

function portOf(addon: NativeAddon, fd: number): number {
  const sockaddr = Buffer.alloc(SOCKADDR_LENGTH);
  systemCall('getsockname', addon.getsockname(fd, sockaddr));
  return decodeSockaddr(sockaddr)?.port ?? 0;
}

function isWithoutIpv6(error: unknown): boolean {
  return (
    error instanceof SystemCallError && (error.code === 'EAFNOSUPPORT' || error.code === 'EADDRNOTAVAIL')
  );
}
