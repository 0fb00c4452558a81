/** The paths to a peer, the race of this host's uplinks, and the announcement of their addresses. */

import { EventEmitter } from 'node:events';
import t from 'tap';
import { uplinkMark } from '../../../projections/desired/marks.ts';
import type { PeerView, Views } from '../../../projections/views.ts';
import { createUplinkAnnouncement } from '../../../src/commands/uplink-announcement.ts';
import { createPathAddresses } from '../../../src/desired-state/path-addresses.ts';
import { pathsPerUplink, pathsTo } from '../../../src/desired-state/paths.ts';
import { createUplinkRace } from '../../../src/host/uplink-race.ts';
import type { Delivery } from '../../../src/kernel/contract.ts';
import { NO_UPLINKS, type OwnUplinks } from '../../../src/reconcilers/uplinks/contract.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { DEFAULT_PORTS } from '../../../src/vocabulary/net/data-ports.ts';
import { uplinksOf } from '../../../src/vocabulary/net/uplinks.ts';
import { uplinkFault } from '../../../src/vocabulary/reasons/uplink.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

/** Each uplink as its addresses. */
const host = (
  active: string[],
  standby: string[] = [],
  networks: OwnUplinks['networks'] = [],
): OwnUplinks => ({
  networks,
  uplinks: uplinksOf({ uplinks: active, standby_uplinks: standby }).map((one) => ({
    ...one,
    addresses: one.name.split(' ').filter(Boolean),
    fault: one.name === '' ? uplinkFault('interface_down', 'wan') : null,
  })),
});
const paths = (own: OwnUplinks, peer: OwnUplinks, inUse: string) =>
  pathsTo(own, peer.uplinks, inUse)?.map(
    ({ number, ip, standby, mark }) =>
      `${number.toString(16).padStart(2, '0')} ${ip ?? '-'}${standby ? ' standby' : ''}${mark === uplinkMark(number >> 4) ? '' : ' unmarked'}`,
  );

t.test('paths', async (t) => {
  const [A, B, V6] = ['192.0.2.1', '198.51.100.1', '2001:db8::1'];
  const two = host(['10.0.1.2'], ['10.0.2.2']);
  t.equal(paths(NO_UPLINKS, NO_UPLINKS, A), undefined);
  t.same(paths(two, NO_UPLINKS, A), [`10 ${A}`, `20 ${A} standby`]);
  t.same(paths(two, host([A, B]), B), [`11 ${A}`, `12 ${B}`, `21 ${A} standby`, `22 ${B} standby`]);
  const to = (peer: string[], inUse = A) => paths(NO_UPLINKS, host(peer), inUse);
  t.same(to(['192.168.1.2', B]), [`01 ${A}`, `02 ${B}`], 'a port forward belongs to the first uplink');
  t.same(to([A, '100.64.0.7', '192.168.8.2']), [`01 ${A}`, '02 -', '03 -'], 'behind NAT');
  t.same(to(['10.1.0.1', '10.2.0.1'], '10.1.0.1'), ['01 10.1.0.1', '02 10.2.0.1'], 'a private network');
  t.same(to([A, A, B, B]), [`01 ${A}`, '02 -', `03 ${B}`, '04 -'], 'one address is one way');
  t.same(to(['10.1.0.1', '127.0.0.1', '169.254.7.7'], '10.1.0.1'), ['01 10.1.0.1', '02 -', '03 -']);
  t.same(paths(host(['10.0.1.2', '2001:db8:7::2']), host([`${A} ${V6}`, B]), A), [
    `11 ${A}`,
    `12 ${B}`,
    `21 ${V6}`,
    '22 -',
  ]);
  t.same(paths(host(['', '10.0.2.2']), NO_UPLINKS, A), [`10 ${A}`, `20 ${A}`], 'a vanished uplink stays');
  t.same(paths(host(['', '']), NO_UPLINKS, A), [`10 ${A} unmarked`, `20 ${A}`], 'no uplink is usable');
  const lan = host(
    [A, B],
    [],
    [
      { cidr: '10.0.0.0/8', byUplink: false },
      { cidr: '10.9.0.0/16', byUplink: true },
    ],
  );
  t.same(paths(lan, NO_UPLINKS, '10.1.0.5'), ['10 10.1.0.5 unmarked']);
  t.same(paths(lan, NO_UPLINKS, '10.9.0.5'), ['10 10.9.0.5', '20 10.9.0.5']);
});

class Connection extends EventEmitter {
  isOpen = true;
  mark = 0;
  bytesWritten = 0;
  destroy(): void {
    this.isOpen = false;
    this.emit('close');
  }
}

/** Uplinks 1 and 2 are active, and 3 is a standby. `trips` has their round trips in ms; a dead one has Infinity. */
function raceOn(trips: number[]) {
  const clock = new VirtualClock();
  const tried: number[] = [];
  const race = createUplinkRace<Connection>({
    clock,
    contenders: () => [1, 2, 3].map((mark) => ({ mark, standby: mark === 3 })),
  });
  const open = (mark: number, signal: AbortSignal) =>
    new Promise<Connection>((resolve, reject) => {
      tried.push(mark);
      signal.addEventListener('abort', () => reject(signal.reason));
      clock.after(trips[mark - 1] ?? 0, () => resolve(Object.assign(new Connection(), { mark })));
      clock.after(5_000, () => reject(new Error('timeout')));
    });
  async function dial(isPooled = true): Promise<Connection | undefined> {
    const dialed = race.open('peer', '192.0.2.1', open, isPooled).catch(() => undefined);
    await clock.advance(7_000);
    return dialed;
  }
  /** The marks that a request takes until it ends. `answers`: the result on each uplink. */
  async function request(...answers: Delivery[]): Promise<number[]> {
    const connection = await dial();
    if (connection === undefined) return [];
    const isRepeated = race.judge(connection, answers[connection.mark - 1] ?? 'peer');
    return [connection.mark, ...(isRepeated ? await request(...answers) : [])];
  }
  return { clock, race, tried, dial, request };
}

t.test('a standby joins few dials to a dead peer, while an active uplink reaches another', async (t) => {
  const trips = [50, 50, 50];
  const { race, clock, dial, tried } = raceOn(trips);
  const other = Object.assign(new Connection(), { mark: 1 });
  await race.open('other', '192.0.2.2', async () => other, true);
  async function standbyDials(count: number): Promise<number> {
    tried.length = 0;
    for (let left = count; left > 0; left -= 1) await dial();
    return tried.filter((mark) => mark === 3).length;
  }
  trips.fill(Infinity);
  t.same([await standbyDials(20), await standbyDials(20)], [20, 5]);
  other.destroy();
  await clock.advance(0);
  t.equal(await standbyDials(4), 4, 'the active uplinks may be at fault');
});

t.test('a dead uplink delays one connection, and a slow line wakes no standby', async (t) => {
  const { request, tried } = raceOn([Infinity, 700, 50]);
  t.same([await request(), await request()], [[2], [2]]);
  t.same(tried, [1, 2, 2, 1]);
  t.equal(await raceOn([Infinity, Infinity, Infinity]).dial(), undefined);
});

t.test('a standby serves while nothing else works, and is left within a minute', async (t) => {
  const trips = [Infinity, Infinity, 50];
  const { dial, clock, race } = raceOn(trips);
  t.same(race.marksTo('192.0.2.1'), [1, 2]);
  const connection = await dial();
  await clock.advance(300_000);
  t.match(connection, { mark: 3, isOpen: true });
  t.same(race.marksTo('192.0.2.1'), [1, 2, 3]);
  trips[1] = 30;
  await clock.advance(30_000);
  t.equal(connection?.isOpen, false);
  t.equal((await dial())?.mark, 2);
});

t.test('a request on a standby may finish when an active uplink delivers', async (t) => {
  const trips = [Infinity, Infinity, 50];
  const { dial, clock, race, request } = raceOn(trips);
  const [spare, taken, forwarded] = [await dial(false), await dial(false), await dial(false)];
  if (!spare || !taken || !forwarded) throw new Error('the standby did not connect');
  race.judge(spare, 'peer');
  race.judge(taken, 'peer');
  taken.bytesWritten += 1;
  const open = () => [spare, taken, forwarded].map(({ isOpen }) => isOpen);
  trips[0] = 30;
  await request();
  t.same(open(), [false, true, true]);
  await request();
  t.same(open(), [false, true, true]);
  await clock.advance(3_000);
  t.same(open(), [false, false, false], 'a stream does not stay on the standby');
});

t.test('a dead active uplink delays neither the further dials over a standby, nor a refusal', async (t) => {
  const { race, clock } = raceOn([]);
  async function msToDial(isRefused = false): Promise<number> {
    const open = (mark: number, signal: AbortSignal) =>
      new Promise<Connection>((resolve, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason));
        if (mark < 3) clock.after(5_000, () => reject(new Error('timeout')));
        else if (isRefused) reject(new Error('refused'));
        else resolve(Object.assign(new Connection(), { mark }));
      });
    const [began, done] = [clock.monotonic(), { at: 0 }];
    void race
      .open('peer', '192.0.2.1', open, true)
      .then(
        (connection) => race.judge(connection as Connection, 'peer'),
        ({ message }) => t.equal(message, 'refused'),
      )
      .then(() => Object.assign(done, { at: clock.monotonic() }));
    while (done.at === 0) await clock.advance(50);
    return done.at - began;
  }
  t.equal(await msToDial(true), 5_250, 'an unproven uplink may be a portal');
  t.same([await msToDial(), await msToDial(), await msToDial(true)], [1_500, 500, 1_750]);
  await clock.advance(5_000);
  t.equal(await msToDial(), 1_500, 'a slow active uplink gets its chance again');
});

t.test('a modem that accepts connections for a dead line loses its place', async (t) => {
  const { request } = raceOn([1, Infinity, 50]);
  t.same([await request('none'), await request('none'), await request('none')], [[1], [1], [3]]);
});

t.test('a portal costs no request, also beside a slow line, and is used again once it is gone', async (t) => {
  const trips = [1, 700, 50];
  const { request, clock } = raceOn(trips);
  t.same([await request('foreign'), await request('foreign')], [[1, 2], [2]]);
  trips[1] = Infinity;
  t.same(await request('foreign'), [3]);
  await clock.advance(30_000);
  t.same(await request('foreign'), [1, 3], 'the standby stays');
  await clock.advance(30_000);
  t.same(await request(), [1]);
});

t.test('a portal that answers for a dead address does not hold the request', async (t) => {
  t.same(await raceOn([Infinity, Infinity, 1]).request('peer', 'peer', 'foreign'), [3, 3]);
});

t.test('a peer that has failed on all uplinks is found again on the one that works', async (t) => {
  const { request } = raceOn([1, 30, 50]);
  t.same(await request('foreign', 'foreign', 'foreign'), [1, 2, 3]);
  const tries = [];
  for (let round = 0; round < 3; round += 1) tries.push(...(await request('foreign', 'peer', 'foreign')));
  t.same(tries, [1, 2, 2]);
});

t.test('each path finds the address that works over it', async (t) => {
  const [A, V6, INSIDE] = ['192.0.2.1', '2001:db8::1', '10.7.0.1'];
  const own = host(['10.0.1.2 2001:db8:7::2', '10.0.2.2 2001:db8:8::2', '10.0.3.2']);
  const planned = pathsTo(own, [], V6, [V6, INSIDE, A]) ?? [];
  t.same(
    planned.map(({ candidates }) => candidates),
    [
      [V6, A, INSIDE],
      [V6, A, INSIDE],
      [A, INSIDE],
    ],
  );
  const clock = new VirtualClock();
  const reaches = [[V6, A], [A], [INSIDE]];
  let probes = 0;
  const addresses = createPathAddresses({
    clock,
    changed() {},
    moved() {},
    probe(_, { address, mark }, proved) {
      probes += 1;
      if (reaches[mark - uplinkMark(1)]?.includes(address))
        for (const over of ['tcp', 'udp'] as const) clock.after(50, () => proved(over));
    },
  });
  const peer = 'peer_1' as PeerId;
  const chosen = () => planned.map((path) => addresses.of(peer, path, DEFAULT_PORTS).ip);
  t.same(chosen(), [V6, V6, A]);
  await clock.advance(5_000);
  t.same(chosen(), [V6, A, INSIDE]);
  probes = 0;
  await clock.advance(3_600_000);
  t.equal(probes, 0, 'at rest');
  reaches[0] = [A];
  addresses.review(peer, 0x10, true);
  await clock.advance(5_000);
  t.same(chosen(), [A, A, INSIDE]);
});

t.test('an uplink has one path for each uplink of each partner', async (t) => {
  const peers = { shop: [], hq: ['wan1', 'wan2'], dr: [] };
  const service = (from: string, to: string, ...fallback_peer_ids: string[]) => ({
    source_peer_id: from,
    target_peer_id: to,
    fallback_peer_ids,
  });
  const views = {
    peers: { get: (id: keyof typeof peers) => ({ membership: 'member', uplinks: peers[id] }) },
    services: { list: () => [service('shop', 'hq', 'dr'), service('hq', 'shop'), service('shop', 'hq')] },
  } as unknown as Views;
  t.same(Object.fromEntries(pathsPerUplink(views)), { shop: 3, hq: 1, dr: 1 });
});

t.test('an address that keeps changing is announced seldom, and its last value arrives', async (t) => {
  const clock = new VirtualClock();
  let self = { id: 'peer_1', membership: 'member', uplinks: ['wan1'] } as unknown as PeerView;
  let [addresses, announced] = [['192.0.2.1'], 0];
  const { review } = createUplinkAnnouncement({
    clock,
    self: () => self,
    uplinks: () => uplinksOf(self).map((one) => ({ ...one, fault: null, addresses })),
    append(events) {
      self = { ...self, ...events[0]?.data } as PeerView;
      announced += 1;
      return true;
    },
  });
  async function change(next: string[], ms: number): Promise<void> {
    addresses = next;
    review();
    await clock.advance(ms);
  }
  for (let flap = 0; flap < 20; flap += 1) await change(flap % 2 === 0 ? ['192.0.2.1'] : [], 5_000);
  t.equal(announced, 1, 'a line that flaps with one address');
  for (let step = 0; step < 720; step += 1) await change([`10.0.${step >> 8}.${step & 255}`], 5_000);
  t.ok(announced < 20, `${announced} events in an hour`);
  await clock.advance(600_000);
  t.same(self.uplink_addresses, { wan1: addresses });
});
