import { readFileSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { holderOf, readListeners } from './sockets.ts';

const DHCP_SERVER_PORT = 67;

/** The addresses of the servers to which ISC dhcrelay forwards on this host. They are among its arguments. */
export function dhcrelayServers(): readonly string[] {
  return readListeners()
    .filter(({ port, protocol }) => port === DHCP_SERVER_PORT && protocol === 'udp')
    .flatMap(({ inode }) => {
      const holder = holderOf(inode);
      if (holder?.name !== 'dhcrelay') return [];
      try {
        return readFileSync(`/proc/${holder.pid}/cmdline`, 'utf8').split('\0').filter(isIPv4);
      } catch {
        // It has ended.
        return [];
      }
    });
}
