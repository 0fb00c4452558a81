/**
 * Runs asynchronous code in virtual time. One timer fires, and everything that follows from it ends before the next one does, so a run
 * repeats exactly. Libraries read the global timers, so these are virtual too while a run lasts.
 */
import { KeyObject, subtle, verify } from 'node:crypto';
import fs from 'node:fs';
import { open } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { callbackify } from 'node:util';
import zlib, { Gzip } from 'node:zlib';
import undiciTimers from 'undici/lib/util/timers.js';
import type { VirtualTime } from '../virtual-clock.ts';

/** A dynamic import waits on a port for the thread of the loader. */
const UNDER_WAY = /^(Immediate|FSReq|CloseReq|MessagePort)/;
const zlibStream = Object.getPrototypeOf(Object.getPrototypeOf(Gzip.prototype));

class Timer {
  cancel = () => {};
  readonly refresh: () => this;
  constructor(time: VirtualTime, run: () => void, ms: number) {
    this.refresh = () => {
      this.cancel();
      this.cancel = time.after(Math.max(1, ms), run);
      return this;
    };
    this.refresh();
  }
  ref = () => this;
  unref = () => this;
}

/** Gives the function that puts the former values back. */
export function replace(...changes: readonly [object, string, unknown][]): () => void {
  const former = changes.map(([owner, name]) => [owner, name, Reflect.get(owner, name)] as const);
  const set = (all: readonly (readonly [object, string, unknown])[]) => {
    for (const [owner, name, value] of all) Reflect.set(owner, name, value);
    syncBuiltinESMExports();
  };
  set(changes);
  return () => set(former);
}

export async function inVirtualTime<T>(time: VirtualTime, job: () => Promise<T>): Promise<T> {
  const clock = time.clock();
  const file = await open('/dev/null');
  await file.close();
  const { clearTimeout } = globalThis;
  const { _transform: transform } = zlibStream;
  // Node lists no work of zlib among its active resources.
  let compressing = 0;
  function counted(this: Gzip, chunk: unknown, encoding: unknown, done: (error?: Error) => void) {
    compressing += 1;
    const end = () => {
      if (this.listeners('close').includes(end)) compressing -= 1;
      this.off('close', end);
    };
    // A stream with damaged input closes without calling back.
    this.on('close', end);
    transform.call(this, chunk, encoding, (error?: Error) => {
      end();
      done(error);
    });
  }
  undiciTimers.reset();
  const restore = replace(
    [Date, 'now', clock.now],
    [performance, 'now', clock.monotonic],
    [globalThis, 'setTimeout', (run, ms = 0, ...given) => new Timer(time, () => run(...given), ms)],
    [globalThis, 'clearTimeout', (timer) => (timer instanceof Timer ? timer.cancel() : clearTimeout(timer))],
    [timers, 'setTimeout', (ms, value) => new Promise((resolve) => time.after(ms, () => resolve(value)))],
    [
      AbortSignal,
      'timeout',
      (ms) => {
        const abort = new AbortController();
        time.after(ms, () => abort.abort(new DOMException('timed out', 'TimeoutError')));
        return abort.signal;
      },
    ],
    [zlibStream, '_transform', counted],
    // `counted` does not see the work of these two.
    [zlib, 'gzip', callbackify(async (data) => zlib.gzipSync(data))],
    [zlib, 'gunzip', callbackify(async (data, options) => zlib.gunzipSync(data, options))],
    // Nor does it list that of Web Crypto, which checks tokens.
    [subtle, 'verify', async (_, key, signature, data) => verify(null, data, KeyObject.from(key), signature)],
    // No power is cut here, and a disk needs longer for one sync than an agent for a minute of life.
    [fs, 'fsyncSync', () => {}],
    [Object.getPrototypeOf(file), 'sync', async () => {}],
  );
  let isOver = false;
  const result = job().finally(() => {
    isOver = true;
  });
  result.catch(() => undefined);
  try {
    await new Promise<void>((resolve, reject) => {
      function turn() {
        const isBusy = compressing > 0 || process.getActiveResourcesInfo().some((one) => UNDER_WAY.test(one));
        if (!isBusy && isOver) return resolve();
        try {
          if (!isBusy && !time.step()) throw new Error('the run waits, and no timer is left');
          setImmediate(turn);
        } catch (error) {
          reject(error);
        }
      }
      setImmediate(turn);
    });
    return await result;
  } finally {
    undiciTimers.reset();
    restore();
  }
}
