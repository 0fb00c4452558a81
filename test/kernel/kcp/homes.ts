/** KCP with eight peers on several threads. Both engines know each other under all these names, so the kernel also joins their datagrams. */
import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import type { Test } from 'tap';
import type { FlowView } from '../../../src/engines/tproxy/contract.ts';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';
import { routesOf } from '../../unit/projections/route-tables.ts';
import { echo } from '../engines/echoes.ts';
import { ENTRY_LINK, type EngineHost, EXIT_LINK, SERVER, startLab } from '../engines/lab.ts';

const SLOTS = [0, 1, 2, 3, 4, 5, 6, 7];
const PORTS = { carrierPort: 61_000, listenPort: 61_001 };
const markOf = (slot: number): number => 0x4100_0010 + slot;
const flowsByThread = async (host: EngineHost) => (await host.stats()).threads.map(({ flows }) => flows);

export async function runHomes(t: Test): Promise<void> {
  const lab = await startLab('kcp');
  t.teardown(() => lab.stop());
  const { entry, exit } = lab;
  const marks = SLOTS.map((slot) => `tcp dport ${5_000 + slot} tcp flags syn meta mark set ${markOf(slot)};`);
  await lab.spaces.entry.exec(
    'nft',
    `table inet slots { chain in { type filter hook prerouting priority -149; ${marks.join(' ')} }; }`,
  );
  for (const slot of SLOTS) await lab.serve(4, 5_000 + slot, (socket) => socket.pipe(socket));

  /** Each slot has one service to its peer. */
  const peers = SLOTS.map((slot) => `peer-${slot}`);
  const sessions = new Map<string, string>();
  const peerOf = (slot: number): string => peers[slot] ?? '';

  function configOf(host: EngineHost) {
    const services = SLOTS.map((slot) => ({
      serviceId: `svc_${slot}`,
      name: `slot-${slot}`,
      peerId: peerOf(slot),
      mark: markOf(slot),
      transport: 'kcp' as const,
      fullyTransparent: false,
      limitBitsPerSecond: 0,
    }));
    const exits = services.map((one) => ({ ...one, allowed: routesOf(one.serviceId, ['10.71.0.0/16']) }));
    return {
      entries: host === entry ? services : [],
      exits: host === entry ? [] : exits,
      peers: peers.map((peerId) => ({
        peerId,
        host: host === entry ? EXIT_LINK : ENTRY_LINK,
        port: PORTS.carrierPort,
      })),
    };
  }
  const start = (host: EngineHost) =>
    host.call({
      verb: 'start',
      config: configOf(host),
      ...PORTS,
      options: { threads: host === entry ? 4 : 3 },
    });
  async function retire(sessionId: string | undefined, reason: 'renewed' | 'removed'): Promise<void> {
    for (const host of [entry, exit]) if (sessionId) await host.call({ verb: 'retire', sessionId, reason });
  }
  async function agree(peerId: string): Promise<void> {
    const [sessionId, key] = [randomBytes(16).toString('hex'), randomBytes(32).toString('hex')];
    for (const host of [exit, entry])
      await host.call({ verb: 'session', sessionId, key, peerId, initiator: host === entry });
    await retire(sessions.get(peerId), 'renewed');
    sessions.set(peerId, sessionId);
  }
  const dial = (slot: number): Socket => lab.dial(SERVER.v4, 5_000 + slot).on('error', () => undefined);

  await retire(lab.sessionId(), 'removed');
  for (const host of [entry, exit]) await host.call({ verb: 'stop', graceMs: 0 });
  for (const peer of peers) await agree(peer);
  for (const host of [exit, entry]) await start(host);
  const clients = SLOTS.map(dial);

  /** Only a connection that moves data changes its transport. */
  async function isAllOnKcp(): Promise<boolean> {
    const echoes = await Promise.all(clients.map((client) => echo(client, 100_000)));
    if (echoes.includes(false)) throw new Error('an echo differs');
    const flows = (await entry.call({ verb: 'flows' })) as readonly FlowView[];
    return flows.length === clients.length && flows.every(({ path }) => path?.transport === 'kcp');
  }
  async function checkDivided(t: Test): Promise<void> {
    await until(isAllOnKcp, 'KCP carries all', 60);
    t.strictSame(await flowsByThread(entry), [2, 2, 2, 2]);
    t.strictSame((await flowsByThread(exit)).toSorted(), [2, 3, 3]);
  }

  await t.test('the threads have equal numbers of peers', checkDivided);

  for (const [name, host] of Object.entries({ entry, exit }))
    await t.test(`the connections return to their threads after a handover of the ${name}`, async (t) => {
      t.equal(await host.call({ verb: 'hand-over' }), true);
      for (const sessionId of sessions.values())
        await host.call({ verb: 'retire', sessionId, reason: 'renewed' });
      await start(host);
      for (const peer of peers) await agree(peer);
      await checkDivided(t);
    });

  await t.test('peers come, go and change their keys under load', async (t) => {
    let isOver = false;
    async function keepBusy(client: Socket): Promise<boolean> {
      while (!isOver) if (!(await echo(client, 100_000))) return false;
      return true;
    }
    const staying = Promise.all(clients.slice(0, 5).map(keepBusy));
    for (let round = 0; round < 15; round += 1) {
      await agree(peerOf(round % 5));
      const slot = 5 + (round % 3);
      clients[slot]?.resume().write(randomBytes(1_000_000));
      await retire(sessions.get(peerOf(slot)), 'removed');
      peers[slot] = `newcomer-${round}`;
      await agree(peerOf(slot));
      for (const host of [exit, entry]) await host.call({ verb: 'configure', config: configOf(host) });
      clients[slot] = dial(slot);
      t.ok(await echo(clients[slot], 100_000), `${peerOf(slot)} carries`);
    }
    isOver = true;
    t.notOk((await staying).includes(false), 'the others have lost no byte');
    await t.resolves(until(isAllOnKcp, 'KCP carries all', 60));
  });
}
