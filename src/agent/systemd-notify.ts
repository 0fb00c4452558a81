import type { NativeAddon } from '../native/addon.ts';
import { writeHost16 } from '../native/byte-order.ts';

const AF_UNIX = 1;
const SOCK_DGRAM = 2;

/**
 * Tells systemd that the agent runs, for which `systemctl start` waits. `socket` is NOTIFY_SOCKET: a path, or an abstract name
 * that begins with `@`. Node has no datagrams of this family. What the system refuses is ignored, as sd_notify(3) advises.
 */
export function notifyReady(addon: NativeAddon, socket: string): void {
  const sockaddr = Buffer.from(`\0\0${socket.replace(/^@/, '\0')}`);
  writeHost16(sockaddr, AF_UNIX, 0);
  const fd = addon.socket(AF_UNIX, SOCK_DGRAM, 0);
  if (fd < 0) return;
  addon.connect(fd, sockaddr);
  addon.send(fd, Buffer.from('READY=1'), 0);
  addon.close(fd);
}
