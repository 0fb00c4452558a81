/** Waits for the first connection that another host makes through a service. */
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';

const LIMIT_MS = 10 * 60_000;
const POLL_MS = 500;

/** The client's address. Undefined after Enter, Ctrl-C or the time limit. */
export async function awaitFirstClient(
  { terminal, clock }: Context,
  client: Client,
  serviceId: string,
  limitMs = LIMIT_MS,
): Promise<string | undefined> {
  let end = clock.monotonic() + limitMs;
  const stop = (): void => {
    end = 0;
  };
  // Without an output it echoes nothing, so the screen keeps its lines.
  const keys = terminal.canAsk ? createInterface({ input: process.stdin, terminal: true }) : undefined;
  keys?.once('line', stop).once('close', stop);
  try {
    while (clock.monotonic() < end) {
      // The agent may restart meanwhile.
      const traffic = await client.get('/v1/traffic').catch(() => undefined);
      const entry = traffic?.services.find((one) => one.service_id === serviceId && one.side === 'entry');
      if (entry?.first_client) return entry.first_client;
      terminal.status(`Waiting for the first client's connection.${keys ? ' Press Enter to skip.' : ''}`);
      await sleep(POLL_MS);
    }
    return undefined;
  } finally {
    keys?.close();
    terminal.status('');
  }
}
