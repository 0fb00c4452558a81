import t from 'tap';
import { createHostWatch } from '../../../src/host/watch.ts';

/** A watch in virtual time, on a host whose list of routes takes `routesMs`. */
async function watched(routesMs = 0) {
  let now = 0;
  let notify = (_notice: object): void => {};
  const timers = new Set<{ at: number; run: () => void }>();
  const seen = { snapshots: [] as number[], lists: 0, warnings: 0, fails: false, stallMs: 0 };
  const none = async () => [];
  const routes = async () => {
    if (seen.fails) throw new Error('interrupted');
    seen.lists += 1;
    now += routesMs;
    return [];
  };
  const watch = createHostWatch({
    kernel: {
      rt: { links: none, addresses: none, rules: none, routes },
      watch: (listener) => {
        notify = listener;
        return () => {};
      },
    },
    clock: {
      monotonic: () => now,
      after(ms, run) {
        const timer = { at: now + ms, run };
        timers.add(timer);
        return () => timers.delete(timer);
      },
    },
    logger: { warn: () => seen.warnings++ },
  });
  await watch.start();
  watch.subscribe(() => {
    seen.snapshots.push(now);
    now += seen.stallMs;
  });
  async function pass(ms: number): Promise<void> {
    const end = now + ms;
    for (const timer of timers) {
      if (timer.at > end) continue;
      timers.delete(timer);
      now = Math.max(now, timer.at);
      timer.run();
      await new Promise(setImmediate);
    }
    now = Math.max(now, end);
  }
  return { seen, pass, notify: (subsystem: string) => notify({ subsystem }) };
}

t.test('a burst of notices is one read, and an address does not wait behind a route', async (t) => {
  const { seen, pass, notify } = await watched();
  for (const subsystem of ['route', 'rule', 'nftables']) notify(subsystem);
  await pass(10_000);
  for (const subsystem of ['route', 'address', 'link']) notify(subsystem);
  await pass(1_000);
  notify('route');
  await pass(1_000);
  t.strictSame(seen.snapshots, [250, 10_020, 11_020]);
});

t.test('a slow list of routes rests, and delays no address', async (t) => {
  const { seen, pass, notify } = await watched(2_200);
  notify('address');
  await pass(1_000);
  t.has(seen, { snapshots: [2_220], lists: 1 });
  await pass(60_000);
  t.has(seen, { snapshots: [2_220, 12_200], lists: 2 }, 'the routes follow without another notice');
});

t.test('on a busy host, one slow read does not delay the news of a route', async (t) => {
  const { seen, pass, notify } = await watched();
  seen.stallMs = 400;
  notify('address');
  await pass(6_000);
  notify('route');
  await pass(1_000);
  t.strictSame(seen.snapshots, [20, 6_250]);
});

t.test('one slow list of routes does not hide the default route that follows an address', async (t) => {
  const { seen, pass, notify } = await watched(200);
  for (const subsystem of ['address', 'route']) {
    notify(subsystem);
    await pass(1_000);
  }
  t.has(seen, { snapshots: [420, 1_420], lists: 3 });
});

t.test('a routing daemon costs a fiftieth of the time', async (t) => {
  const { seen, pass, notify } = await watched(50);
  async function listsIn(seconds: number): Promise<number> {
    const before = seen.lists;
    for (let step = 0; step < seconds * 10; step += 1) {
      notify('route');
      await pass(100);
    }
    return seen.lists - before;
  }
  await listsIn(60);
  t.equal(await listsIn(100), 40);
});

t.test('a failed read is repeated', async (t) => {
  const { seen, pass, notify } = await watched();
  seen.fails = true;
  notify('link');
  await pass(1_000);
  seen.fails = false;
  await pass(10_000);
  t.has(seen, { snapshots: [5_020], warnings: 1 });
});
