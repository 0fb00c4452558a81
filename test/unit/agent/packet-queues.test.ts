import t from 'tap';
import { createQueueWatch } from '../../../src/agent/packet-queues.ts';
import { createFakeKernel } from '../../fake-kernel/kernel.fake.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

t.test('one slow read of the rules does not delay the next, but many do', async (t) => {
  const clock = new VirtualClock();
  const fake = createFakeKernel();
  await fake.start();
  let notify = (_notice: object): void => {};
  let reads = 0;
  const kernel = {
    ...fake,
    servedQueues: () => [7],
    watch(listener) {
      notify = listener;
      return () => {};
    },
    async otherFilters() {
      reads += 1;
      if (reads > 1) await new Promise((resolve) => clock.after(1_500, resolve));
      return { legacy: [], queues: [7] };
    },
  };
  const logger = { info() {}, warn: (fields) => t.fail('a read failed', fields) };
  const watch = createQueueWatch({ kernel, clock, ownQueues: () => [], logger });
  await watch.start();
  async function changeFor(seconds: number) {
    for (let second = 0; second < seconds; second += 1) {
      notify({ subsystem: 'nftables' });
      await clock.advance(1_000);
    }
  }
  await changeFor(4);
  t.equal(reads, 3);
  await changeFor(300);
  t.ok(reads <= 14, `${reads} reads`);
});
