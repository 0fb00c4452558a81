import type { NativeAddon } from '../native/addon.ts';
import { writeHost16 } from '../native/byte-order.ts';

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const MSG_DONTWAIT = 0x40;
/** sd_watchdog_enabled(3) advises two. With six, the event loop may stall for five sixths of WatchdogSec=. */
const PINGS_PER_PERIOD = 6;

/** Sends one message of sd_notify(3), with a copy of the descriptor `passed`. Answers its length or -errno. */
export type Notify = (state: string, passed?: number) => number;

/** Undefined without a service manager. */
export function openNotify(
  addon: NativeAddon,
  env: Readonly<Record<string, string | undefined>>,
): Notify | undefined {
  const socket = env['NOTIFY_SOCKET'];
  if (!socket) return undefined;
  // The socket stays open: an agent at its file limit must still be able to ping.
  const fd = addon.socket(AF_UNIX, SOCK_DGRAM, 0);
  if (fd < 0) return undefined;
  const sockaddr = Buffer.from(`\0\0${socket.replace(/^@/, '\0')}`);
  writeHost16(sockaddr, AF_UNIX, 0);
  // Connects each time, because systemd may have a new socket after `daemon-reexec`.
  return (state, passed) => {
    addon.connect(fd, sockaddr);
    return passed === undefined
      ? addon.send(fd, Buffer.from(state), MSG_DONTWAIT)
      : addon.sendDescriptor(fd, Buffer.from(state), MSG_DONTWAIT, passed);
  };
}

/**
 * Tells systemd that the agent is ready, then pings its watchdog until the process ends. The pings come from the event
 * loop, so they stop when the agent hangs. Errors are ignored (sd_notify(3)).
 */
export function reportToSystemd(addon: NativeAddon, env: Readonly<Record<string, string | undefined>>): void {
  const notify = openNotify(addon, env);
  if (notify === undefined) return;
  notify('READY=1');
  const periodMs = Number(env['WATCHDOG_USEC']) / 1_000;
  if (periodMs > 0) setInterval(notify, periodMs / PINGS_PER_PERIOD, 'WATCHDOG=1').unref();
}
