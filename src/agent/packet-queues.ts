/** Follows the packet queues of other programs. The kernel gives no notice when a program begins to serve one, so they are polled. */

import type { Queued } from '../desired-state/contract.ts';
import { observed } from '../desired-state/observed.ts';
import { queuedTraffic } from '../host/firewall/queues.ts';
import { createFirewallReader } from '../host/firewall/reader.ts';
import type { Kernel } from '../kernel/contract.ts';
import { recurring } from '../scheduling/recurring.ts';
import { createTimeShare } from '../scheduling/time-share.ts';
import type { Clock } from '../vocabulary/clock.ts';

export interface QueueWatchDeps {
  readonly kernel: Pick<Kernel, 'nft' | 'rt' | 'otherFilters' | 'servedQueues' | 'watch'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly ownQueues: () => readonly number[];
  readonly logger: Record<'info' | 'warn', (fields: object, text: string) => void>;
}

const POLL_MS = 1_000;
/** iptables-legacy gives no notice of a changed rule. */
const REREAD_MS = 10_000;
/** Reads of the rules take at most this share of the time, because Kubernetes changes its rules all the time. */
const READ_SHARE = 1 / 20;

export function createQueueWatch({ kernel, clock, ownQueues, logger }: QueueWatchDeps) {
  const queued = observed<Queued>(undefined);
  const judge = createFirewallReader({ elements: true }, { kernel, clock });
  let unwatch: (() => void) | undefined;
  let looking: Promise<void> | undefined;
  let lastServed = '';
  let staleAt = 0;
  const share = createTimeShare(READ_SHARE);

  async function look(): Promise<void> {
    const begun = clock.monotonic();
    const own = ownQueues();
    const served = (kernel.servedQueues() ?? []).filter((queue) => !own.includes(queue)).join();
    if (served === lastServed && (served === '' || begun < Math.max(staleAt, share.restUntil()))) return;
    lastServed = served;
    staleAt = begun + REREAD_MS;
    const found = served === '' ? undefined : await judge(queuedTraffic);
    share.spend(begun, clock.monotonic() - begun);
    if (found === 'tcp' && queued.current() !== 'tcp')
      logger.info({ queues: served }, 'a forward rule hands TCP to a packet queue');
    queued.set(found);
  }

  function lookOnce(): Promise<void> {
    looking ??= look()
      .catch((error: unknown) => logger.warn({ err: error }, 'could not find the rules with packet queues'))
      .finally(() => {
        looking = undefined;
      });
    return looking;
  }
  const poll = recurring(clock, POLL_MS, () => void lookOnce());

  return {
    queued,
    /** The first look ends before the relay starts, so that no connection passes the program after a restart. */
    async start(): Promise<void> {
      unwatch = kernel.watch(({ subsystem, overrun }) => {
        if (overrun || subsystem === 'nftables') staleAt = 0;
      });
      await lookOnce();
      poll.start();
    },
    async stop(): Promise<void> {
      unwatch?.();
      poll.stop();
      await looking;
    },
  };
}
