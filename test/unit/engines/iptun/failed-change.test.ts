/** A change that fails halfway must not leave a peer with routes that were deleted. */
import { constants } from 'node:os';
import t, { type Test } from 'tap';
import type { TunnelPeer } from '../../../../src/engines/iptun/contract.ts';
import { createTunnelEngine } from '../../../../src/engines/iptun/engine.ts';
import { loadAddon, type NativeAddon } from '../../../../src/native/addon.ts';
import { planPeers } from '../../../../src/reconcilers/iptun/peers.ts';
import { VirtualClock } from '../../reconcilers/virtual-clock.ts';

const { EBUSY, EMFILE } = constants.errno;

/** With a fallback the exit admits every packet of the peer. */
const peer = (peerId: string, fallback: string | null): TunnelPeer => ({
  peerId,
  device: peerId,
  endpoint: undefined,
  policy: { entries: { fallback: null, classes: [] }, exits: { fallback, classes: [] } },
  limits: [],
});
const [OPEN, CLOSED, BROKEN] = [peer('a', 'svc'), peer('a', null), peer('busy', null)];

/** The add-on opens nothing, and notes whether the threads admit the packets of the first peer. */
async function startWith(t: Test, first: TunnelPeer) {
  const threads = { admits: false, error: 0 };
  let staged = false;
  const calls: Partial<NativeAddon> = {
    openTun: (name) => (name === BROKEN.device ? -EBUSY : 0),
    tunnelRead: () => 'null',
    tunnelTakeUsage: () => '[]',
    tunnelPolicy(_slot, number, encoded) {
      if (number === 1) staged = encoded !== undefined && encoded[8] !== 0xff;
      return 0;
    },
    tunnelApply() {
      if (threads.error === 0) threads.admits = staged;
      return -threads.error;
    },
  };
  const idle = Object.getOwnPropertyNames(loadAddon()).map((name) => [name, () => 0]);
  const nothing = async (): Promise<void> => {};
  const clock = new VirtualClock();
  const engine = createTunnelEngine(
    { port: 1, ownMark: 1 },
    {
      addon: { ...Object.fromEntries(idle), ...calls },
      rt: { links: async () => [], setLink: nothing, addAddress: nothing, deleteLink: nothing },
      keys: {
        current: () => undefined,
        tunnelKeys: () => undefined,
        onCurrent: () => nothing,
        onRetired: () => nothing,
      },
      clock,
      logger: { info: nothing, warn: nothing },
    },
  );
  await engine.start();
  t.teardown(() => engine.stop());
  await engine.configure({ peers: [first] });
  await clock.advance(1_000);
  t.equal(threads.admits, first === OPEN);
  return { engine, threads, clock };
}

t.test("a policy narrows although another peer's device cannot be made", async (t) => {
  const { engine, threads, clock } = await startWith(t, OPEN);
  const faults = await engine.configure({ peers: [BROKEN, CLOSED] });
  t.strictSame([...faults], [['busy', 'TUNSETIFF busy: EBUSY']]);
  t.strictSame([...engine.devices().keys()], ['a']);
  await clock.advance(1_000);
  t.equal(threads.admits, false);
});

t.test('a policy that the threads refused is given to them again', async (t) => {
  const { engine, threads, clock } = await startWith(t, OPEN);
  threads.error = EMFILE;
  await t.rejects(engine.configure({ peers: [CLOSED] }), { code: 'EMFILE' });
  threads.error = 0;
  await clock.advance(1_000);
  t.equal(threads.admits, false);
});

t.test('undoing a failed change is a difference', async (t) => {
  const { engine, threads } = await startWith(t, CLOSED);
  threads.error = EMFILE;
  await t.rejects(engine.configure({ peers: [OPEN] }), { code: 'EMFILE' });
  const { differences } = planPeers({ peers: [CLOSED] }, engine.configured());
  t.strictSame(
    differences.map(({ item }) => item),
    ['tunnel to a'],
  );
});

t.test('a peer without services keeps its device until the table changes, but not its exit', async (t) => {
  const { engine, threads } = await startWith(t, OPEN);
  await engine.configure(planPeers({ peers: [] }, engine.configured()).meanwhile);
  t.strictSame([engine.devices().size, threads.admits], [1, false]);
});
