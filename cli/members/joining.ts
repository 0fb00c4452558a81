/** Waits for a join to finish. A large log may need minutes on a slow line, so only a log that stops growing ends the wait. */
import { setTimeout as sleep } from 'node:timers/promises';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Client } from '../client/client.ts';
import { patiently } from '../compose/patience.ts';
import type { Context } from '../context.ts';
import { Failure } from '../failure.ts';
import { printable } from '../output/terminal.ts';

/** Two pulls that time out (JOIN_PULL_TIMEOUT of src/gossip/parameters.ts). */
const STALL_LIMIT_MS = 90_000;
const POLL_MS = 500;

/** Returns at once if this host is not joining, or does not know the inviting host yet. */
export async function untilJoined(
  { clock, terminal }: Pick<Context, 'clock' | 'terminal'>,
  client: Client,
): Promise<void> {
  for (let [head, grewAt] = [-1, 0]; ; await sleep(POLL_MS)) {
    const { joining_through, log_head, peers } = await patiently(clock, () =>
      client.get('/v1/cluster/status'),
    );
    const member = peers.find(({ id }) => id === joining_through);
    if (member === undefined) return terminal.status('');
    const name = printable(member.name);
    if (log_head > head) [head, grewAt] = [log_head, clock.monotonic()];
    terminal.status(`fetching the log from ${name}: ${log_head} events ...`);
    if (clock.monotonic() - grewAt < STALL_LIMIT_MS) continue;
    terminal.status('');
    throw new Failure(
      EXIT.connection,
      `the join is not finished: no event has arrived from ${name} for ${STALL_LIMIT_MS / 1_000} s. ` +
        "This host keeps trying, and is read-only until it has the cluster's log. " +
        `Check the connection to ${name} with 'arctic doctor', and then run the same command again.`,
    );
  }
}
