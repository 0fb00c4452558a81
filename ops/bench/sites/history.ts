/**
 * Measures the questions about the past on a hub with a year of history (year.ts), in the agent's thread for them.
 *
 *   node --import=tsx ops/bench/sites/history.ts [--sites=500] [--db=FILE]
 *
 * `--db` keeps the log for the next run. The figures are the time of a question with the start of its thread, and the growth of the process.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { openLogReader } from '../../../events/log/log.ts';
import { createPastThread, PAST_LIMITS } from '../../../src/agent/past-thread.ts';
import type { ToThread } from '../../../src/api/past/contract.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { networkOfBranch } from '../../../test/closed-branches.ts';
import { describeMachine } from '../machine.ts';
import { writeYear } from './year.ts';

const text = { type: 'string' } as const;
const { values } = parseArgs({ options: { sites: { ...text, default: '500' }, db: text, only: text } });
using directory = mkdtempDisposableSync(join(tmpdir(), 'arctic-bench-'));
const path = values.db ?? join(directory.path, 'arctic.db');

const now = Date.now();
const ago = (days: number) => ({ first: now - days * 86_400_000, last: now - days * 86_400_000 });
const usual = { until: ago(0), limit: 200 };
const resource = { ...usual, scope: 'cluster', network: null };
const QUESTIONS: Readonly<Record<string, Pick<ToThread, 'name' | 'question'>>> = {
  history: { name: 'cluster', question: usual },
  'history --since 365d': { name: 'cluster', question: { ...usual, since: ago(365) } },
  'history --site shop7': { name: 'cluster', question: { ...usual, since: ago(365), site: 'shop7' } },
  'history hq-shop7': { name: 'resource', question: { ...resource, of: 'hq-shop7' } },
  'history NETWORK': { name: 'resource', question: { ...resource, network: networkOfBranch(7) } },
  'replay --until 100d': { name: 'replay', question: { until: ago(100), basis: 'made', isAdmin: true } },
};

async function measure(line: string): Promise<void> {
  const log = openLogReader({ path });
  const copyEnds = Object.fromEntries(
    log.read({ types: ['peer.admitted'] }).map(({ entity }) => [entity, null]),
  );
  const changes = log.chains().find(({ stream }) => stream === 'config')?.seq;
  log.close();
  const thread = createPastThread(path, systemClock, {
    ...PAST_LIMITS,
    ms: 600_000,
    program: 'dist/cli/past.cjs',
  });
  const [held, begun, cpu] = [process.memoryUsage.rss(), performance.now(), process.cpuUsage()];
  let peak = held;
  const watch = setInterval(() => {
    peak = Math.max(peak, process.memoryUsage.rss());
  }, 10);
  const message = {
    ...QUESTIONS[line],
    changes,
    present: { now, networks: [], copyEnds, flushed: [] },
  } as ToThread;
  const answer = await thread?.ask(message, new AbortController().signal).finally(() => clearInterval(watch));
  const { user, system } = process.cpuUsage(cpu);
  const { entries, missing } = Object(answer);
  const size =
    answer instanceof Uint8Array
      ? `an answer of ${Math.round(answer.length / 1e6)} MB`
      : `${entries.length} entries, ${missing?.length ?? 0} records missing`;
  console.log(
    `${line}: ${((performance.now() - begun) / 1_000).toFixed(1)} s, ${((user + system) / 1e6).toFixed(1)} s of CPU, ` +
      `${Math.round((peak - held) / 1e6)} MB; ${size}`,
  );
  await thread?.stop();
}

if (values.only === undefined) {
  console.log(describeMachine());
  if (!existsSync(path)) await writeYear(path, Number(values.sites));
  // Each question gets a new process, which has no freed memory to reuse.
  for (const line of Object.keys(QUESTIONS))
    execFileSync(
      process.execPath,
      [...process.execArgv, import.meta.filename, `--db=${path}`, `--only=${line}`],
      { stdio: 'inherit' },
    );
} else await measure(values.only);
