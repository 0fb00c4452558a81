/** A lost, damaged or foreign file, a full disk and a wrong clock stop nothing and invent nothing. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Database from 'better-sqlite3';
import t, { type Test } from 'tap';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../src/measurements/interval.ts';
import { mountSmallDisk, noSmallDisk } from '../../fault/tmpfs.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { ALWAYS, createHost, download, type Host, START } from './host.ts';

const MINUTE = download(1_000, '192.0.2.1');
const minutesOf = (host: Host) => {
  const { measured_ms, total } = host.usage();
  return [measured_ms / MINUTE_MS, total.received_bytes / 1_000];
};

async function hostWith(t: Test, minutes: number, directory?: string): Promise<Host> {
  const host = createHost(t, directory);
  await host.start();
  await host.passMinutes(minutes, MINUTE);
  return host;
}

t.test('a deleted file begins anew, and only its owner reads it', async (t) => {
  const host = await hostWith(t, 5);
  rmSync(host.path);
  await host.passMinutes(2, MINUTE);
  t.same(
    [host.path, `${host.path}-wal`].map((path) => statSync(path).mode & 0o777),
    [0o600, 0o600],
  );
  await host.stop();
  await host.start();
  t.same(minutesOf(host), [2, 2]);
  t.equal(host.speed({ since: START, until: START + MINUTE_MS }).download, null);
});

t.test('damage at any place leaves true figures or a gap, and the agent stores again', async (t) => {
  const host = await hostWith(t, 200);
  await host.stop();
  const [sound, end] = [readFileSync(host.path), host.now];
  const random = seededRandom(1);
  const below = (bound: number) => Math.floor(random.fraction() * bound);
  const damages = [
    ...Array.from(
      { length: sound.length / 1_024 },
      (_, page) => (bytes: Buffer) => bytes.fill(page % 2 ? 0 : 0xa5, page * 1_024, (page + 1) * 1_024),
    ),
    ...Array.from({ length: 60 }, () => (bytes: Buffer) => {
      for (let flips = 0; flips < 8; flips += 1) {
        // Behind the header, whose format number has a test of its own.
        const at = 100 + below(bytes.length - 100);
        bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << below(8)), at);
      }
      return bytes;
    }),
    ...[0, 50, 1_024, sound.length >> 1].map((length) => (bytes: Buffer) => bytes.subarray(0, length)),
  ];
  const wrong = [];
  let mostlyKept = 0;
  for (const [index, damage] of damages.entries()) {
    writeFileSync(host.path, damage(Buffer.from(sound)));
    host.now = end;
    await host.start();
    const rates = new Set(host.series('web', ALWAYS).received.filter((rate) => rate !== null));
    const clients = host.usage({ by: 'client' }).rows.map(({ key }) => key ?? '192.0.2.1');
    await host.passMinutes(3, MINUTE);
    const fault = host.measurements.fault();
    await host.stop();
    await host.start();
    const [minutes = 0, amounts] = minutesOf(host);
    const fresh = host.usage({ since: end }).total.received_bytes;
    await host.stop();
    rates.delete(133.333);
    if (minutes > 150) mostlyKept += 1;
    if (
      fault ||
      rates.size > 0 ||
      minutes !== amounts ||
      minutes > 203 ||
      fresh !== 3_000 ||
      clients.some((one) => one !== '192.0.2.1')
    )
      wrong.push({ index, fault, rates, minutes, amounts, fresh, clients });
  }
  t.same(wrong, []);
  t.ok(
    mostlyKept > 0.75 * damages.length,
    `${mostlyKept} of ${damages.length} files keep most of their history`,
  );
});

t.test('a file that is cut short under the running agent is replaced', async (t) => {
  const host = await hostWith(t, 130);
  truncateSync(host.path, 2_000);
  await host.passMinutes(70, MINUTE);
  await host.stop();
  await host.start();
  await host.passMinutes(2, MINUTE);
  const [minutes = 0, amounts] = minutesOf(host);
  t.ok(minutes >= 2 && minutes === amounts, `${minutes} minutes`);
  t.equal(host.measurements.fault(), undefined);
});

t.test('the file of a newer agent stays as it is, and three hours wait in memory', async (t) => {
  const host = await hostWith(t, 5);
  await host.stop();
  new Database(host.path).exec('PRAGMA user_version = 2').close();
  const before = readFileSync(host.path);
  await host.start();
  await host.passMinutes(200, MINUTE);
  t.match(host.measurements.fault(), { cause: 'newer_format' });
  t.same(minutesOf(host), [180, 180]);
  t.ok(before.equals(readFileSync(host.path)));
  rmSync(host.path);
  await host.passMinutes(1, MINUTE);
  t.equal(host.measurements.fault(), undefined);
  await host.stop();
  await host.start();
  t.same(minutesOf(host), [180, 180]);
});

t.test("a host with a new identity does not claim the old one's traffic", async (t) => {
  const host = await hostWith(t, 5);
  await host.stop();
  host.peerId = 'other';
  await host.start();
  t.same(minutesOf(host), [0, 0]);
  t.notOk(host.onDisk().includes('192.0.2.1'));
});

t.test('a file that cannot be opened is reported once, and tried again', async (t) => {
  const host = createHost(t);
  mkdirSync(host.path);
  await host.start();
  await host.passMinutes(3, MINUTE);
  t.match(host.measurements.fault(), { cause: 'failed', detail: /EISDIR/ });
  t.equal(host.warnings.length, 1);
  rmSync(host.path, { recursive: true });
  await host.passMinutes(1, MINUTE);
  t.same([host.measurements.fault(), minutesOf(host)], [undefined, [4, 4]]);
});

t.test('the last room of the disk is left to the log', async (t) => {
  const host = await hostWith(t, 1);
  await host.stop();
  const size = host.onDisk().length;
  host.freeBytes = () => 99 * 2 ** 20;
  await host.start();
  await host.passMinutes(100, MINUTE);
  t.match(host.measurements.fault(), { cause: 'disk_low' });
  t.same([host.onDisk().length, minutesOf(host)], [size, [101, 101]]);
});

t.test(
  'a full disk loses nothing if it has room again within three hours',
  { skip: noSmallDisk() ?? false },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'arctic-full-'));
    t.teardown(() => rmSync(directory, { recursive: true }));
    const disk = mountSmallDisk(t, directory, 2);
    mkdirSync(join(directory, 'data'));
    disk.fill();
    const host = await hostWith(t, 2, join(directory, 'data'));
    t.match(host.measurements.fault(), { cause: 'failed' }, 'full from the start');
    for (const left of [0, 4_096, 12_288, 40_960]) {
      disk.free();
      await host.passMinutes(10, MINUTE);
      t.equal(host.measurements.fault(), undefined);
      disk.fill(left);
      await host.passMinutes(70, MINUTE);
      if (left === 0) t.match(host.measurements.fault(), { cause: 'failed', detail: /full/ });
    }
    t.same(minutesOf(host), [322, 322]);
    disk.free();
    await host.stop();
    await host.start();
    t.same(minutesOf(host), [322, 322]);
    disk.fill();
    await host.passMinutes(3, MINUTE);
    await host.stop();
    await host.start();
    t.same(minutesOf(host), [322, 322], 'a stop and a start on the full disk');
  },
);

t.test('a host that boots in 1970 stores nothing until its clock is set', async (t) => {
  const host = await hostWith(t, 5);
  await host.stop();
  host.now = 0;
  await host.start();
  await host.passMinutes(90, MINUTE);
  t.match(host.measurements.fault(), { cause: 'clock' });
  t.same(minutesOf(host), [0, 0]);
  t.equal(host.measurements.throughput().size, 1, 'the live figures need no date');
  host.now = START + DAY_MS;
  await host.passMinutes(2, MINUTE);
  t.same([host.measurements.fault(), minutesOf(host)], [undefined, [7, 7]]);
  t.match(host.usage({ by: 'client' }).rows, [{ key: '192.0.2.1', received_bytes: 7_000 }]);
});

t.test('ten years forward and back expire nothing', async (t) => {
  const host = await hostWith(t, 90);
  host.now += 3_650 * DAY_MS;
  await host.passMinutes(180, MINUTE);
  t.same(minutesOf(host), [270, 270]);
  t.same(
    new Set(host.series('web', { since: START + DAY_MS * 9, until: START + 99 * DAY_MS }).received),
    new Set([null]),
  );
  host.now = START + 5 * HOUR_MS;
  await host.passMinutes(1, MINUTE);
  t.match(host.usage({ by: 'client' }), { clients: 'kept', rows: [{ received_bytes: 91_000 }] });
  t.equal(
    host.usage({ since: START, until: START + MINUTE_MS }).total.received_bytes,
    1_000,
    'the minutes too',
  );
});

t.test('a repeated hour has the bytes of both passes at their true rate', async (t) => {
  const host = await hostWith(t, 120);
  host.now -= 2 * HOUR_MS;
  await host.passMinutes(120, MINUTE);
  t.same(minutesOf(host), [120, 240]);
  t.match(host.speed(ALWAYS).download, { mbps: 0.000133 });
  t.same(new Set(host.series('web', ALWAYS).received), new Set([133.333]));
  t.notOk(existsSync(`${host.path}-shm`));
});
