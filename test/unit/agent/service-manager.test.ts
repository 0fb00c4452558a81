import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { notifyReady } from '../../../src/agent/systemd-notify.ts';
import { loadAddon, systemCall } from '../../../src/native/addon.ts';
import { writeHost16 } from '../../../src/native/byte-order.ts';

t.test('systemd is told at the socket it names, by path or in the abstract', async (t) => {
  const addon = loadAddon();
  const directory = mkdtempSync(join(tmpdir(), 'arctic-notify-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  for (const name of [join(directory, 'notify'), `@${directory}`]) {
    const sockaddr = Buffer.from(`\0\0${name.replace('@', '\0')}`);
    writeHost16(sockaddr, 1, 0);
    const fd = systemCall('socket', addon.socket(1, 2, 0));
    systemCall('bind', addon.bind(fd, sockaddr));
    notifyReady(addon, name);
    const told = Buffer.alloc(64);
    t.equal(told.toString('ascii', 0, addon.recv(fd, told, 0x40)), 'READY=1', name);
    addon.close(fd);
  }
  t.doesNotThrow(() => notifyReady(addon, join(directory, 'nobody')));
});
