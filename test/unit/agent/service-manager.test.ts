import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { reportToSystemd } from '../../../src/agent/systemd-notify.ts';
import { loadAddon, systemCall } from '../../../src/native/addon.ts';
import { writeHost16 } from '../../../src/native/byte-order.ts';

t.test('systemd gets readiness and watchdog pings, at a path or an abstract socket', async (t) => {
  const addon = loadAddon();
  const directory = mkdtempSync(join(tmpdir(), 'arctic-notify-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  for (const name of [join(directory, 'notify'), `@${directory}`]) {
    const sockaddr = Buffer.from(`\0\0${name.replace('@', '\0')}`);
    writeHost16(sockaddr, 1, 0);
    const fd = systemCall('socket', addon.socket(1, 2, 0));
    systemCall('bind', addon.bind(fd, sockaddr));
    reportToSystemd(addon, { NOTIFY_SOCKET: name, WATCHDOG_USEC: '30000' });
    const told = Buffer.alloc(64);
    t.equal(told.toString('ascii', 0, addon.recv(fd, told, 0x40)), 'READY=1', name);
    for (const ping of [1, 2]) {
      told.fill(0);
      while (addon.recv(fd, told, 0x40) < 0) await sleep(5);
      t.equal(told.toString('ascii', 0, 11), 'WATCHDOG=1\0', `ping ${ping}`);
    }
    addon.close(fd);
  }
  t.doesNotThrow(() => reportToSystemd(addon, { NOTIFY_SOCKET: join(directory, 'nobody') }));
});
