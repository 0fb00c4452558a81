/**
 * Runs the questions about the past in a thread with a heap of its own (src/api/past/thread.ts). A question that exceeds a limit ends
 * that thread, and never the agent. The thread exists only around a question, so an idle agent does not pay for it.
 */
import { Worker } from 'node:worker_threads';
import { type FromThread, MAX_ANSWER_BYTES, type PastThread, type ToThread } from '../api/past/contract.ts';
import { installedPath } from '../installation.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';

/** The command line waits for 30 s. */
export const PAST_LIMITS = {
  ms: 25_000,
  heapMiB: 256,
  program: import.meta.url.endsWith('.ts') ? 'src/api/past/thread.ts' : 'dist/cli/past.cjs',
};
/** The heap's limit grows by this much for each change. A state has 1 KB a route, and a comparison holds three states and its answer. */
const MIB_A_CHANGE = 6 / 1_024;
/** V8 would let this part alone grow to 48 MiB. */
const YOUNG_MIB = 12;
/** A person's next question comes within this time. */
const IDLE_MS = 20_000;

export function createPastThread(path: string, clock: Clock, limits = PAST_LIMITS): PastThread | undefined {
  let worker: Worker | undefined;
  let queue: Promise<unknown> = Promise.resolve();
  let cancelIdle = () => {};
  let { heapMiB } = limits;

  async function stop(): Promise<void> {
    const running = worker;
    worker = undefined;
    cancelIdle();
    await running?.terminate();
  }

  function start({ changes }: ToThread): Worker {
    heapMiB = limits.heapMiB + Math.floor(changes * MIB_A_CHANGE);
    const resourceLimits = { maxOldGenerationSizeMb: heapMiB, maxYoungGenerationSizeMb: YOUNG_MIB };
    const started = new Worker(installedPath(limits.program), { workerData: { path }, resourceLimits });
    started.unref();
    return started.on('error', () => {
      if (worker === started) worker = undefined;
    });
  }

  async function exchange(message: ToThread, signal: AbortSignal): Promise<FromThread> {
    signal.throwIfAborted();
    cancelIdle();
    worker ??= start(message);
    const asked = worker;
    const { promise, resolve, reject } = Promise.withResolvers<FromThread>();
    const fail = (error: NodeJS.ErrnoException) =>
      error.code === 'ERR_WORKER_OUT_OF_MEMORY' ? resolve({ exceeds: 'memory' }) : reject(error);
    const leave = () => reject(signal.reason);
    const end = () => reject(new ArcticError('UNAVAILABLE', 'the agent is stopping.'));
    const cancel = clock.after(limits.ms, () => resolve({ exceeds: 'time' }));
    asked.on('message', resolve).on('error', fail).on('exit', end).postMessage(message);
    signal.addEventListener('abort', leave);
    const reply = await promise.finally(cancel).catch(async (error: unknown) => {
      await stop();
      throw error;
    });
    asked.off('message', resolve).off('error', fail).off('exit', end);
    signal.removeEventListener('abort', leave);
    if ('exceeds' in reply) await stop();
    else cancelIdle = clock.after(IDLE_MS, () => void stop());
    return reply;
  }

  const excess = () => ({
    time: `takes longer than ${limits.ms / 1_000} s`,
    memory: `needs more than ${heapMiB} MiB of memory`,
    answer: `has an answer of more than ${MAX_ANSWER_BYTES / 1_048_576} MiB`,
  });
  return {
    stop,
    async ask(message, signal) {
      const turn = queue.then(() => exchange(message, signal));
      queue = turn.catch(() => {});
      const reply = await turn;
      if ('text' in reply) return JSON.parse(reply.text);
      if ('bytes' in reply) return reply.bytes;
      if ('refusal' in reply)
        throw new ArcticError(reply.refusal.code, reply.refusal.message, reply.refusal.details);
      throw new ArcticError(
        'UNAVAILABLE',
        `this question about the past ${excess()[reply.exceeds]}, so the agent has stopped it. Ask about a shorter period or one site, or run 'arctic audit export --all' and query the bundle with --db.`,
      );
    },
  };
}
