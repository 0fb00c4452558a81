/** More seeds of the storm under AddressSanitizer and UBSan, and a hopeless path. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { createBuilder } from '../../fuzz/relay/build.ts';
import { firstSeed } from '../../seeds.ts';
import { failure } from '../../unit/engines/tproxy/stream-ends.ts';
import { SERVER, startLab } from './lab.ts';
import { lineOf } from './line.ts';
import { whenWarm } from './quiet.ts';
import { runStorm } from './resume-storm.ts';

t.setTimeout(3_600_000);
const TRANSPORTS = ['tcp', 'kcp'] as const;

await t.test('a flow that moves on no link is reset at last', { timeout: 300_000 }, async (t) => {
  const lab = await startLab();
  t.teardown(() => lab.stop());
  await whenWarm(lab);
  // Narrower than the shortest segments that the relay tries.
  await lineOf(lab).fault('narrow', 'meta length > 500 drop');
  await lab.serve(4, 5_000, (socket) => socket.write(Buffer.alloc(50_000)));
  await lab.serve(4, 5_001, (socket) => socket.resume());
  const [download, upload] = [lab.dial(SERVER.v4, 5_000), lab.dial(SERVER.v4, 5_001)];
  await once(upload, 'connect');
  upload.write(Buffer.alloc(50_000));
  t.same(await Promise.all([download, upload].map(failure)), ['ECONNRESET', 'ECONNRESET']);
});

const builder = createBuilder();
t.teardown(() => builder.remove());
const addon = builder.addon('address,undefined');
const folder = dirname(addon);
const runtimeOf = (name: string) =>
  execFileSync('g++', [`-print-file-name=${name}`], { encoding: 'utf8' }).trim();
Object.assign(process.env, {
  ARCTIC_RELAY_ADDON: addon,
  ENGINE_PRELOAD: `${runtimeOf('libasan.so')} ${runtimeOf('libstdc++.so')}`,
  ASAN_OPTIONS: `log_path=${join(folder, 'report')} detect_leaks=0`,
  UBSAN_OPTIONS: `log_path=${join(folder, 'report')}`,
});
const reports = (): string[] =>
  readdirSync(folder)
    .filter((name) => name.startsWith('report'))
    .map((name) => readFileSync(join(folder, name), 'utf8'));

let seed = firstSeed(20);
for (const threads of ['1', '4']) {
  process.env['RELAY_THREADS'] = threads;
  for (const transport of TRANSPORTS) {
    seed += 1;
    await t.test(`${transport}, ${threads} threads`, { timeout: 600_000 }, (t) =>
      runStorm(t, transport, seed, 3),
    );
    await t.test(`${transport}, ${threads} threads, an exit behind NAT`, { timeout: 600_000 }, (t) =>
      runStorm(t, transport, seed, 2, true),
    );
    await t.test(`${transport}, ${threads} threads, two uplinks`, { timeout: 600_000 }, (t) =>
      runStorm(t, transport, seed, 1, false, true),
    );
    t.strictSame(reports(), [], 'no report');
  }
}
