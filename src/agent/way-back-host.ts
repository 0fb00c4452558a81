/** The dials and the neighbour table for the check of the servers' way back. */

import { readFile } from 'node:fs/promises';
import { isIPv6, Socket } from 'node:net';
import type { WayBackHost } from '../api/way-back.ts';
import type { NativeAddon } from '../native/addon.ts';
import { openDialer } from '../native/transparent.ts';
import { MARK } from '../rules/state.ts';

/** Linux sends three SYNs in this time. */
const PATIENCE_MS = 3_500;

/** The dials have the mark of the relay's, so the host's rules and routes treat them as they treat real traffic. */
export const wayBackHost = (addon: NativeAddon): WayBackHost => ({
  answers: ({ address, port }, source) =>
    new Promise((resolve) => {
      const sourceAddress = source ?? (isIPv6(address) ? '::' : '0.0.0.0');
      const fd = openDialer(addon, { sourceAddress, transparent: source !== undefined, mark: MARK.dial });
      const socket = new Socket({ fd, manualStart: true } as ConstructorParameters<typeof Socket>[0]);
      const end = (isAnswered: boolean): void => {
        socket.destroy();
        resolve(isAnswered);
      };
      socket.on('error', ({ code }: NodeJS.ErrnoException) =>
        end(code === 'ECONNREFUSED' || code === 'ECONNRESET'),
      );
      socket.connect({ host: address, port }, () => end(true)).setTimeout(PATIENCE_MS, () => end(false));
    }),
  async neighbours() {
    // Each line has the address, its type, and the flags, where 0x2 is ATF_COM.
    const table = await readFile('/proc/self/net/arp', 'utf8').catch(() => '');
    return Array.from(table.matchAll(/^([\d.]+) +\S+ +0x[26] /gm), ([, address = '']) => address);
  },
});
