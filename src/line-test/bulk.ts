/** The two ends of a transfer. */
import { createCipheriv, randomBytes } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Clock } from '../vocabulary/clock.ts';
import type { Channel } from './channel.ts';
import type { Sample } from './messages.ts';

/** One chunk a turn of the event loop takes about 0.2 ms. */
const ZEROS = Buffer.alloc(256 * 1_024);
const SAMPLE_EVERY_MS = 100;
/** A transfer that reaches its byte bound early still has so many samples. */
const LEAST_SAMPLES = 30;

/** Sends until the bound or the end of the connection. The data is random, so no device on the line can compress or cache it. */
export async function sendBulk({ socket }: Channel, bytes: number): Promise<void> {
  const noise = createCipheriv('aes-128-ctr', randomBytes(16), Buffer.alloc(16));
  for (let left = bytes; left > 0 && !socket.destroyed; left -= ZEROS.length) {
    await new Promise((resolve) => socket.write(noise.update(ZEROS.subarray(0, left)), resolve));
    await nextTurn();
  }
}

/** Counts from the first byte until the connection ends, which rejects. More than `most` bytes end it too. */
export async function countBulk(
  channel: Channel,
  most: number,
  clock: Clock,
  onSample: (sample: Sample) => void,
): Promise<never> {
  let bytes = await channel.skip();
  const began = clock.monotonic();
  let sampled = 0;
  const sample = (): void => {
    sampled = bytes;
    onSample({ ms: clock.monotonic() - began, bytes });
  };
  // Data arrives in bursts after each loss. Samples at its arrival alone would leave the pauses out.
  let cancel = clock.after(SAMPLE_EVERY_MS, function tick() {
    cancel = clock.after(SAMPLE_EVERY_MS, tick);
    sample();
  });
  try {
    for (sample(); bytes <= most;) {
      bytes += await channel.skip();
      if (bytes === most || bytes - sampled >= most / LEAST_SAMPLES) sample();
    }
    throw new SyntaxError('the byte bound is exceeded');
  } finally {
    cancel();
  }
}
