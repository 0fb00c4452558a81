/** The work of a hub's tunnel engine follows what has changed, and not the number of its peers. The add-on answers every probe. */
import t, { type Test } from 'tap';
import { createTunnelEngine } from '../../../../src/engines/iptun/engine.ts';
import { indexOf } from '../../../../src/engines/iptun/keyring.ts';
import { ECHO, NO_TOTALS } from '../../../../src/engines/iptun/totals.ts';
import { loadAddon, type NativeAddon } from '../../../../src/native/addon.ts';
import { VirtualClock } from '../../reconcilers/virtual-clock.ts';

const PEERS = Array.from({ length: 40 }, (_, at) => `peer${at}`);
const NO_ROUTES = { fallback: null, classes: [] };
const keyOf = (...parts: unknown[]) => Buffer.from(parts.join().padEnd(32));

async function startHub(t: Test) {
  const work = { looks: new Map<string, number>(), encodings: [] as string[], snapshot: Buffer.alloc(0) };
  const sessions = new Map(PEERS.map((peerId) => [peerId, 1]));
  const listeners = { current: (_peerId: string) => {}, retired: (_sessionId: string) => {}, bell() {} };
  const totals = new Map<number, typeof NO_TOTALS>();
  const changed = new Set<number>();
  const calls: Partial<NativeAddon> = {
    tunnelTakeUsage: () => '[]',
    pollStart(_fd, _events, bell) {
      listeners.bell = bell;
      return 0;
    },
    tunnelProbe(_slot, id, _path, _size, ticket) {
      const before = totals.get(id) ?? NO_TOTALS;
      const answer =
        ticket < ECHO ? { sized: ticket } : { echoes: before.echoes + 1, echoed: ticket, rttUs: 20_000 };
      totals.set(id, { ...before, ...answer, receivedDatagrams: before.receivedDatagrams + 1 });
      changed.add(id);
      listeners.bell();
      return 0;
    },
    tunnelRead() {
      const peers = [...changed].map((id) => ({ id, paths: [totals.get(id)] }));
      changed.clear();
      return JSON.stringify({ foreign: 0, unknown: 0, forged: 0, peers });
    },
    tunnelApply(_slot, snapshot) {
      work.snapshot = Buffer.from(snapshot);
      return 0;
    },
  };
  const idle = Object.getOwnPropertyNames(loadAddon()).map((name) => [name, () => 0]);
  const nothing = async (): Promise<void> => {};
  const sessionOf = (peerId: string) => ({ sessionId: `${peerId}/${sessions.get(peerId)}` });
  const follow = (name: 'current' | 'retired') => (listener: (id: string) => void) => {
    listeners[name] = listener;
    return nothing;
  };
  const clock = new VirtualClock();
  const engine = createTunnelEngine(
    { port: 1, ownMark: 1, rekeyAfterMs: 3_600_000 },
    {
      addon: { ...Object.fromEntries(idle), ...calls },
      rt: { links: async () => [], setLink: nothing, addAddress: nothing, deleteLink: nothing },
      keys: {
        current(peerId) {
          work.looks.set(peerId, (work.looks.get(peerId) ?? 0) + 1);
          return sessionOf(peerId);
        },
        tunnelKeys(peerId, epoch) {
          const { sessionId } = sessionOf(peerId);
          return { sessionId, send: keyOf(sessionId, epoch, 's'), receive: keyOf(sessionId, epoch, 'r') };
        },
        onCurrent: follow('current'),
        onRetired: follow('retired'),
      },
      clock,
      logger: { info: nothing, warn: nothing },
    },
  );
  await engine.start();
  t.teardown(() => engine.stop());
  await engine.configure({
    peers: PEERS.map((peerId) => ({
      peerId,
      device: peerId,
      endpoint: { host: '192.0.2.1', port: 1 },
      policy: { entries: NO_ROUTES, exits: NO_ROUTES },
      get limits() {
        work.encodings.push(peerId);
        return [];
      },
    })),
  });
  await clock.advance(70_000);
  t.same(new Set(engine.stats().peers.map(({ phase }) => phase)), new Set(['up']));
  work.looks.clear();
  work.encodings.length = 0;
  return { engine, clock, work, sessions, listeners };
}

t.test('a busy peer causes no look at the idle ones', async (t) => {
  const { engine, clock, work } = await startHub(t);
  for (let step = 0; step < 200; step += 1) {
    engine.noteTraffic('peer0');
    await clock.advance(100);
  }
  const [busy = 0, ...others] = PEERS.map((peerId) => work.looks.get(peerId) ?? 0);
  t.ok(busy >= 200, `${busy} questions about the session of the busy peer`);
  t.ok(Math.min(...others) > 0 && Math.max(...others) <= 20, `${Math.max(...others)} about another`);
});

t.test('each reader learns of a busy peer, and of an idle one only at its probes', async (t) => {
  const { engine, clock } = await startHub(t);
  const [often, once] = [engine.followChanges(), engine.followChanges()];
  t.same([often(), once()], [new Set(PEERS), new Set(PEERS)], 'at first all are new');
  const named: string[] = [];
  for (let second = 0; second < 30; second += 1) {
    engine.noteTraffic('peer0');
    await clock.advance(1_000);
    named.push(...often());
  }
  const [busy, ...others] = PEERS.map((peerId) => named.filter((one) => one === peerId).length);
  t.equal(busy, 30);
  t.ok(Math.min(...others) > 0 && Math.max(...others) <= 10, `an idle peer in ${Math.max(...others)} looks`);
  t.same([once().size, once().size], [PEERS.length, 0], 'one reader takes nothing from another');
  await engine.configure({ peers: [] });
  t.same([once().size, engine.statsOf('peer0')], [PEERS.length, undefined], 'a peer that goes is a change');
});

t.test('a new session encodes its peer alone, and the threads still get the keys of all', async (t) => {
  const { clock, work, sessions, listeners } = await startHub(t);
  const sendsUnder = (sessionId: string): boolean =>
    work.snapshot.includes(Buffer.from(Uint32Array.of(indexOf(keyOf(sessionId, 0, 's'))).buffer));
  const opens = (sessionId: string): boolean =>
    work.snapshot.includes(Buffer.from(Uint32Array.of(indexOf(keyOf(sessionId, 0, 'r'))).buffer));
  sessions.set('peer7', 2);
  listeners.current('peer7');
  await clock.advance(200);
  t.same([opens('peer7/1'), opens('peer7/2'), sendsUnder('peer7/1')], [true, true, true]);
  await clock.advance(5_000);
  listeners.retired('peer7/1');
  t.same([opens('peer7/1'), sendsUnder('peer7/1')], [false, false]);
  t.ok(PEERS.every((peerId) => sendsUnder(`${peerId}/${sessions.get(peerId)}`)));
  t.same(new Set(work.encodings), new Set(['peer7']));
});
