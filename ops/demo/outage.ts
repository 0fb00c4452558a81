/** The steps of the demo in which a branch's uplinks fail under a download. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Lab } from '../lab/lab.ts';
import { watchLine } from '../lab/line-counters.ts';
import {
  cutLines,
  type DemoState,
  describe,
  engineBytes,
  expect,
  FILE_BYTES,
  fetchFile,
  LINES,
  type Line,
  type Step,
  until,
} from './scene.ts';

const DOWN_SECONDS = 4;

/** Fetches the file, and runs `fail` once a tenth of it has passed. `isRunning` tells whether the download has yet to end. */
async function underDownload(
  { lab, sha256 }: DemoState,
  fail: (isRunning: () => Promise<boolean>) => Promise<string>,
): Promise<readonly string[]> {
  const counted = await engineBytes(lab, 'paris');
  const passed = async () => (await engineBytes(lab, 'paris')) - counted;
  const begins = until('the download begins', async () => (await passed()) > FILE_BYTES / 10);
  const [fetched, seen] = await Promise.all([
    fetchFile(lab, 'paced.bin'),
    begins.then(() => fail(async () => (await passed()) < FILE_BYTES)),
  ]);
  expect(fetched.sha256 === sha256, `sha256 is ${fetched.sha256}, not ${sha256}`);
  return [seen, describe(fetched), `sha256 ${fetched.sha256}, as served`];
}

/** The returned function names the uplink that has received more since now. */
async function watchLines(lab: Lab): Promise<() => Line> {
  const counters = await Promise.all(LINES.map((line) => watchLine(lab, 'paris', line)));
  const received = () => counters.map((read) => read().received);
  const [first = 0, second = 0] = received();
  return () => {
    const [firstNow = 0, secondNow = 0] = received();
    return LINES[firstNow - first > secondNow - second ? 0 : 1];
  };
}

export const outage: Step = {
  title: 'Both uplinks fail under a download',
  does: `Cuts paris off for ${DOWN_SECONDS} s while curl fetches 20 MiB.`,
  proves: 'a connection outlives an outage: curl sees only a pause, and the checksum holds.',
  run: (state) =>
    underDownload(state, async (isRunning) => {
      const mend = await cutLines(state.lab, LINES);
      await sleep(DOWN_SECONDS * 1_000);
      expect(await isRunning(), 'the download ended before the outage');
      const stalled = await engineBytes(state.lab, 'paris');
      await mend();
      const took = await until(
        'the download continues',
        async () => (await engineBytes(state.lab, 'paris')) > stalled,
      );
      return `the download continued ${took} ms after the uplinks returned`;
    }),
};

export const failover: Step = {
  title: 'One of two uplinks dies under a download',
  does: 'Drops every packet on the busier uplink of paris while curl fetches 20 MiB.',
  proves: 'the download ends on the other uplink, and the checksum holds.',
  async run(state) {
    const busier = await watchLines(state.lab);
    let mend: (() => Promise<unknown>) | undefined;
    const seen = await underDownload(state, async (isRunning) => {
      const line = busier();
      mend = await cutLines(state.lab, [line]);
      expect(await isRunning(), 'the download ended before the uplink died');
      return `${line} died, and stayed dead until the end`;
    });
    await mend?.();
    return seen;
  },
};
