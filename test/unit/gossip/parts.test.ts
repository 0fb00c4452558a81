import t from 'tap';
import { MAX_TRANSACTION } from '../../../events/log/contract.ts';
import { joinParts } from '../../../src/gossip/machine/parts.ts';
import { joinPinned } from '../../../src/gossip/machine/pinned-chain.ts';
import { PULL_EVENTS } from '../../../src/gossip/parameters.ts';
import { World } from '../../simulation/world.ts';

function given({ oneWay = false }) {
  const world = new World(1, { light: true });
  const [a, b] = [world.add(), world.add()];
  const post = world.post.bind(world);
  if (oneWay)
    world.post = (from, options, done) =>
      post(from, from === b ? { ...options, endpoints: [] } : options, done);
  for (const node of [a, b]) {
    node.bootstrap();
    node.start();
  }
  world.join(a, b);
  const converges = () => world.until(() => world.converged(), 60_000);
  if (!converges() || world.light === undefined) throw new Error('the hosts did not join');
  const messages: number[] = [];
  const stored: number[] = [];
  world.light.watch = (value) => {
    if ('batches' in value) messages.push(value.batches.flatMap(({ events }) => events).length);
  };
  b.log.subscribe((events) => events[0]?.origin === a.peerId && stored.push(events.length));
  const write = (length: number) =>
    a.append(
      ...Array.from({ length }, (_, n) => ({
        type: 'peer.updated' as const,
        entity: a.peerId,
        data: { name: `n${n}` },
      })),
    );
  return { world, a, b, converges, messages, stored, write };
}

for (const oneWay of [false, true]) {
  t.test(`a large transaction is ${oneWay ? 'pushed' : 'pulled'} in parts and stored whole`, async (t) => {
    const { world, a, b, converges, messages, stored, write } = given({ oneWay });
    write(1_200);
    t.ok(converges());
    t.same(messages, [500, 500, 200]);
    for (const node of [a, b]) {
      messages.length = 0;
      write(1_600);
      world.time.advance(60_000, () => messages.length === 2);
      node.kill();
      node.start();
      t.ok(converges(), 'also after a kill between two parts');
    }
    t.same(stored, [1_200, 1_600, 1_600]);
  });
}

t.test('a pull continues after a lost part', async (t) => {
  const { world, converges, messages, write } = given({});
  write(1_600);
  world.time.advance(60_000, () => messages.length === 2);
  world.blocked.add('1>0');
  world.time.advance(3_000);
  world.blocked.clear();
  t.ok(converges());
  t.same(messages, [500, 500, 500, 100]);
});

t.test('parts without an end are dropped', async (t) => {
  const countUntilDropped = (length: number, hash: string): number => {
    const parcel = {
      batches: [{ origin: 'peer', events: Array.from({ length }, () => ({ seq: 1, hash })) }],
      more: true,
    };
    let count = 0;
    for (let parts = joinParts(undefined, parcel); parts && count < 100; parts = joinParts(parts, parcel))
      count += 1;
    return count;
  };
  t.equal(countUntilDropped(PULL_EVENTS, ''), MAX_TRANSACTION / PULL_EVENTS + 1);
  t.equal(countUntilDropped(128, 'x'.repeat(2 ** 13)), 31);
  t.equal(countUntilDropped(1, ''), 1);
});

t.test("the parts of a former member's chain count only if they end in the pinned hash", async (t) => {
  const event = (seq: number, hash = `h${seq}`) => ({ seq, hash, prev_hash: `h${seq - 1}` });
  const pin = { end: { seq: 3, hash: 'h3' }, head: { seq: 1, hash: 'h1' } };
  const { kind, unproven } = joinPinned('former', [event(2)], pin);
  t.equal(kind, 'waiting');
  for (const [last, wanted] of [
    [event(3), { kind: 'ready', events: [event(2), event(3)] }],
    [event(3, 'signed later'), { kind: 'false' }],
  ]) {
    t.strictSame(joinPinned('former', [event(2), last], pin), wanted, 'in one message');
    t.strictSame(joinPinned('former', [last], { ...pin, earlier: unproven }), wanted, 'in two');
  }
});
