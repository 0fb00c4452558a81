// Preloaded into an agent (`node --import`). On SIGCONT it writes its reading to TURN_METER and starts the next one.
// It counts the CPU time of the main thread, so other programs on the machine change the figures little.
import { openSync, readFileSync, readSync, renameSync, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { isMainThread } from 'node:worker_threads';

if (isMainThread) {
  const { TURN_METER: path, TURN_PROFILE: profiling } = process.env;
  const schedstat = openSync('/proc/thread-self/schedstat');
  const line = Buffer.alloc(80);
  const now = () => ({
    cpuMs:
      Number.parseInt(line.toString('latin1', 0, readSync(schedstat, line, 0, line.length, 0)), 10) / 1e6,
    atUs: Number(process.hrtime.bigint() / 1_000n),
  });
  const profiler = profiling ? new Session() : undefined;
  profiler?.connect();
  profiler?.post('Profiler.enable');
  let first;
  let last;
  let longest;

  const begin = () => {
    profiler?.post('Profiler.start');
    // Resets the peak of the resident memory.
    writeFileSync('/proc/self/clear_refs', '5');
    first = now();
    last = first;
    longest = { ms: 0 };
  };
  const look = () => {
    const before = last;
    last = now();
    const ms = last.cpuMs - before.cpuMs;
    if (ms > longest.ms) longest = { ms, fromUs: before.atUs, toUs: last.atUs };
  };

  begin();
  setInterval(look, 5).unref();
  process.on('SIGCONT', () => {
    look();
    const peakKiB = /VmHWM:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'latin1'))[1];
    const reading = {
      spanMs: (last.atUs - first.atUs) / 1_000,
      cpuMs: last.cpuMs - first.cpuMs,
      turnMs: longest.ms,
      peakMB: (peakKiB * 1024) / 1e6,
    };
    profiler?.post('Profiler.stop', (_, { profile }) => {
      writeFileSync(`${path}.cpuprofile`, JSON.stringify({ ...profile, longestTurn: longest }));
    });
    begin();
    writeFileSync(`${path}.new`, JSON.stringify(reading));
    renameSync(`${path}.new`, path);
  });
}
