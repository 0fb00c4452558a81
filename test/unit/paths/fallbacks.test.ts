import t from 'tap';
import { createFallbackWatch } from '../../../src/paths/fallbacks.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

t.test('only a lasting switch is recorded, and an outage is no return', async (t) => {
  const clock = new VirtualClock();
  const recorded: string[] = [];
  let isUsed: boolean | undefined;
  let looks = 0;
  const watch = createFallbackWatch({
    clock,
    uses() {
      looks += 1;
      return [{ peerId: 'hub', fallback: 'api_port', isUsed }];
    },
    record: (events) => void recorded.push(...events.map(({ type }) => type)),
  });
  const lasts = async (state: boolean | undefined, ms: number) => {
    isUsed = state;
    watch.start();
    await clock.advance(ms);
    return recorded.splice(0);
  };
  t.same([...(await lasts(true, 2_000)), ...(await lasts(false, 9_000))], []);
  t.same(await lasts(true, 9_000), ['peer.fallback_began']);
  const before = looks;
  await clock.advance(60_000);
  t.equal(looks, before, 'it does not look at rest');
  t.same([...(await lasts(undefined, 60_000)), ...(await lasts(true, 9_000))], []);
  t.same(await lasts(false, 9_000), ['peer.fallback_ended']);
});
