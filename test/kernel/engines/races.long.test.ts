/** The relay's tests with several threads, under ThreadSanitizer. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { createBuilder } from '../../fuzz/relay/build.ts';
import { resetSocket, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { runHomes } from '../kcp/homes.ts';
import { runCompliance } from './compliance.ts';
import { pour } from './compliance-stalls.ts';
import { SERVER, startLab } from './lab.ts';
import { lengthen } from './line.ts';
import { runStorm } from './resume-storm.ts';
import { runThreads } from './threads.ts';

t.setTimeout(3_600_000);
const builder = createBuilder();
t.teardown(() => builder.remove());
const addon = builder.addon('thread');
const folder = dirname(addon);
Object.assign(process.env, {
  RELAY_THREADS: '4',
  ARCTIC_RELAY_ADDON: addon,
  ENGINE_PRELOAD: execFileSync('g++', ['-print-file-name=libtsan.so'], { encoding: 'utf8' }).trim(),
  // With io_sync, every socket call would count as a lock between the threads, and hide races.
  TSAN_OPTIONS: `log_path=${join(folder, 'report')} io_sync=0`,
});

/**
 * Node is not instrumented, so its own threads seem to race. So does its OpenSSL's table of algorithms, which is read without a lock
 * and published with atomics. The kernel orders the reuse of descriptors.
 */
const reports = (): string[] =>
  readdirSync(folder)
    .filter((name) => name.startsWith('report'))
    .flatMap((name) => readFileSync(join(folder, name), 'utf8').split('=================='))
    .filter(
      (report) =>
        report.includes('arctic_relay.node') &&
        !/Location is file descriptor|^SUMMARY: .* in ossl_ht_get$/m.test(report),
    );

/** Training and fairness act only on a long path. */
async function runLongPath(t: Test): Promise<void> {
  const [mbit, flows, trainingBytes] = [100, 8, 512 * 1_024];
  const lab = await startLab();
  t.teardown(() => lab.stop());
  const { entry } = lab.spaces;
  await lengthen(t, lab, mbit, 10);
  const ofLinks = async (pattern: RegExp) =>
    [
      ...(await entry.exec('ss', '-Htni', 'state', 'established', 'dport', '=', ':61000')).matchAll(pattern),
    ].map(([, value]) => Number(value));
  const trained = async () =>
    (await ofLinks(/bytes_sent:(\d+)/g)).filter((bytes) => bytes > trainingBytes / 64).length;
  await until(
    async () => (await lab.entry.stats()).carriers['exit']?.idle === 8 && (await trained()) >= 4,
    'the pool is warm',
  );
  t.equal(await trained(), 4, 'four threads train as many links as one');

  await lab.serve(4, 5_000, (socket) => socket.resume());
  const clients = Array.from({ length: flows }, () => lab.dial(SERVER.v4, 5_000));
  for (const client of clients) pour(client, Buffer.alloc(65_536), 2 ** 30);
  await t.resolves(
    until(
      async () => {
        const caps = await ofLinks(/pacing_rate \d+bps\/(\d+)bps/g);
        const used = (await lab.entry.stats()).threads.filter((thread) => thread.flows > 0).length;
        return (
          used > 1 &&
          caps.length === flows &&
          Math.max(...caps) < Math.min(1.1 * Math.min(...caps), (2e6 * mbit) / flows)
        );
      },
      'the caps are equal',
      60,
    ),
    'the flows of several threads are paced at equal shares of one path',
  );
  for (const client of clients) resetSocket(client);
}

for (const [name, run] of Object.entries({
  'the guarantees across threads': runThreads,
  'the peers of KCP': runHomes,
  'a long path': runLongPath,
  TCP: (t: Test) => runCompliance(t, 'tcp'),
  KCP: (t: Test) => runCompliance(t, 'kcp'),
  'resumed flows over TCP': (t: Test) => runStorm(t, 'tcp', 11),
  'resumed flows over KCP': (t: Test) => runStorm(t, 'kcp', 12),
})) {
  await t.test(name, { timeout: 900_000 }, run);
  t.same(reports().slice(0, 3), [], `${name}: no race`);
}
