/** The kernel's side of the ordinary connections of a line test. */
import type { NativeAddon } from '../native/addon.ts';
import { hostInt, readHost32 } from '../native/byte-order.ts';
import type { Counters, Hello } from './messages.ts';

const SOL_SOCKET = 1;
const SO_LINGER = 13;
const IPPROTO_TCP = 6;
const TCP_INFO = 11;
const TCP_CONGESTION = 13;
/** Offsets in struct tcp_info (linux/tcp.h): tcpi_total_retrans, tcpi_data_segs_in, tcpi_data_segs_out. */
const [RESENT, RECEIVED, SENT] = [100, 152, 156];

export type Congestion = 'cubic' | 'reno';

/**
 * A transfer gets cubic, the default of Linux, Windows and macOS; every kernel has reno. A probe gets BBR, because a window that
 * shrinks on loss would merge its packets. Closing resets the connection, so that unsent data does not load the next transfer.
 */
export function tune(addon: NativeAddon, fd: number, job: Hello['job']): Congestion {
  addon.setsockopt(fd, SOL_SOCKET, SO_LINGER, Buffer.concat([hostInt(1), hostInt(0)]));
  const takes = (name: string) => addon.setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, Buffer.from(name)) === 0;
  if (job === 'probe') takes('bbr');
  if (job === 'probe' || takes('cubic')) return 'cubic';
  takes('reno');
  return 'reno';
}

/** All zero for a socket that is not TCP. */
export function segmentsOf(addon: NativeAddon, fd: number): Pick<Counters, 'sent' | 'resent' | 'received'> {
  const info = Buffer.alloc(SENT + 4);
  addon.getsockopt(fd, IPPROTO_TCP, TCP_INFO, info);
  return {
    sent: readHost32(info, SENT),
    resent: readHost32(info, RESENT),
    received: readHost32(info, RECEIVED),
  };
}
