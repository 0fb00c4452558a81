import type { NativeAddon } from '../native/addon.ts';
import { writeHost16 } from '../native/byte-order.ts';

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const MSG_DONTWAIT = 0x40;
/** sd_watchdog_enabled(3) advises two. With six, the event loop may stall for five sixths of WatchdogSec=. */
const PINGS_PER_PERIOD = 6;

/**
 * Tells systemd that the agent is ready, then pings its watchdog until the process ends. The pings come from the event
 * loop, so they stop when the agent hangs.
 */
export function reportToSystemd(addon: NativeAddon, env: Readonly<Record<string, string | undefined>>): void {
  const socket = env['NOTIFY_SOCKET'];
  if (!socket) return;
  // The socket stays open: an agent at its file limit must still be able to ping.
  const fd = addon.socket(AF_UNIX, SOCK_DGRAM, 0);
  if (fd < 0) return;
  const sockaddr = Buffer.from(`\0\0${socket.replace(/^@/, '\0')}`);
  writeHost16(sockaddr, AF_UNIX, 0);
  // Connects each time, because systemd may have a new socket after `daemon-reexec`. Errors are ignored (sd_notify(3)).
  const notify = (state: string): void => {
    addon.connect(fd, sockaddr);
    addon.send(fd, Buffer.from(state), MSG_DONTWAIT);
  };
  notify('READY=1');
  const periodMs = Number(env['WATCHDOG_USEC']) / 1_000;
  if (periodMs > 0) setInterval(notify, periodMs / PINGS_PER_PERIOD, 'WATCHDOG=1').unref();
}
