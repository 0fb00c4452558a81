/** Waits for a condition, and throws after `limit` milliseconds. */
import { setTimeout as sleep } from 'node:timers/promises';

export async function until(
  what: string,
  limit: number,
  probe: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadline = Date.now() + limit;
  while (!(await probe())) {
    if (Date.now() > deadline) throw new Error(`${what}: not within ${limit} ms`);
    await sleep(10);
  }
}
