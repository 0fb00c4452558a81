/** A host with nothing but a kernel, projections and the two reconcilers that write to it. */

import { createProjections } from '../../projections/runner.ts';
import type { Kernel } from '../../src/kernel/contract.ts';
import { createKernel } from '../../src/kernel/kernel.ts';
import { systemClock } from '../../src/vocabulary/clock.ts';
import { makeNetns, type Netns } from '../../test/kernel/netns.ts';
import { History, peer } from '../../test/unit/projections/history.ts';
import { MemoryLog } from '../../test/unit/projections/memory-log.ts';
import { createKernelReconcilers } from '../../test/unit/reconcilers/kernel-reconcilers.ts';

/** Routes in ten classes by destination, /15 to /24: what `nft` 1.0.6 can parse as well (no masked concatenations). */
const destination = (n: number): string => {
  const length = 24 - (n % 10);
  const network = (n - (n % 10)) / 10;
  // From 1.0.0.0 on in each class: 10,000 of /15 end below 127.0.0.0.
  const address = 2 ** 24 + network * 2 ** (32 - length);
  return `${address >>> 24}.${(address >>> 16) & 255}.${(address >>> 8) & 255}.${address & 255}/${length}`;
};

export interface Bench {
  readonly netns: Netns;
  readonly kernel: Kernel;
  stop(): Promise<void>;
}

export async function makeBench(routes: number): Promise<Bench> {
  const netns = await makeNetns('bench');
  const kernel = createKernel({ netnsPath: netns.path });
  await kernel.start();
  const log = new MemoryLog();
  const history = new History();
  const projections = createProjections(
    { localPeer: peer(1), snapshotEvery: 1e9 },
    { log, clock: systemClock },
  );
  projections.start();
  const reconcilers = createKernelReconcilers({ kernel, projections, owned: false });
  history.member(1);
  history.member(2);
  const service = history.service(peer(1), 1, peer(1), peer(2), {});
  for (let n = 0; n < routes; n += 1) history.route(peer(1), n + 1, service, null, destination(n) as never);
  log.append(history.events);
  await reconcilers.start();
  await reconcilers.sync();
  return {
    netns,
    kernel,
    async stop() {
      await reconcilers.stop();
      projections.stop();
      await kernel.stop();
      netns.remove();
    },
  };
}
