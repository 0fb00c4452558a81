/** Asks other members through this agent. */
import type { Asking } from './api.ts';

/** Silent peers must not take all of the browser's connections. */
const ASKED_AT_ONCE = 2;
const PEER_MS = 3_000;

/** By member: its answer, or undefined if it gave none. */
export async function askEach<T>(
  hosts: readonly string[],
  ask: (how: Asking) => Promise<T>,
): Promise<ReadonlyMap<string, T | undefined>> {
  const answers = new Map<string, T | undefined>();
  const waiting = hosts.values();
  const askNext = async () => {
    for (const host of waiting)
      answers.set(host, await ask({ host, timeoutMs: PEER_MS }).catch(() => undefined));
  };
  await Promise.all(Array.from({ length: ASKED_AT_ONCE }, askNext));
  return answers;
}
