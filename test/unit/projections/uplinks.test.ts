/** Uplinks in the fold, beside agents that do not know their events. */
import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import { historyFiles, readHistory } from '../../../fixtures/histories/make.ts';
import { Fold } from '../../../projections/fold.ts';
import { createChanges, type WrittenEvent } from '../../../projections/history/change.ts';
import { decideAnnounceUplinks } from '../../../src/commands/uplinks.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';

const ALL = historyFiles().map(readHistory);
const BASE = (ALL[0] ?? []).filter(({ type }) => type === 'peer.registered');
const [SET, ANNOUNCED] = ['peer.uplinks_set', 'peer.uplinks_announced'].map((type) => ({
  ...ALL.flat().find((event) => event.type === type),
  seq: 1_000,
})) as [AnyEvent, AnyEvent];
const PEER = SET.entity as PeerId;

function foldOf(...events: object[]): Fold {
  const fold = new Fold();
  for (const event of [...BASE, ...events]) fold.apply(event as AnyEvent);
  return fold;
}
const addressesAfter = (...events: object[]) => foldOf(...events).peers.get(PEER)?.uplink_addresses;

t.test('the digest is that of an older agent, and a snapshot keeps the uplinks', async (t) => {
  const fold = foldOf(SET, ANNOUNCED);
  t.equal(fold.digest(), foldOf({ ...SET, type: 'peer.x' }, { ...ANNOUNCED, type: 'peer.y' }).digest());
  const restored = Fold.decode(fold.encode()).peers.get(PEER);
  t.strictSame(restored, foldOf(ANNOUNCED, SET).peers.get(PEER));
  t.strictSame(restored?.uplink_addresses, {
    wan1: ['198.51.100.2', '2001:db8::2'],
    'eth0@192.0.2.1': [],
    lte0: [],
  });
});

t.test('only valid declarations count, and only the addresses that a peer gives itself', async (t) => {
  t.equal(addressesAfter(SET, { ...ANNOUNCED, origin: SET.origin, seq: 1_001 }), undefined);
  t.equal(
    addressesAfter(SET, { ...ANNOUNCED, data: { uplink_addresses: { wan1: ['example.org'] } } }),
    undefined,
  );
  t.equal(
    foldOf({ ...SET, data: { uplinks: ['a b'], standby_uplinks: [] } }).peers.get(PEER)?.uplinks,
    undefined,
  );
});

t.test('known addresses are not announced again', async (t) => {
  const self = foldOf(SET, ANNOUNCED).peers.get(PEER);
  const count = (wan1: string[]) =>
    self && decideAnnounceUplinks(self, { wan1, other: ['192.0.2.7'] }).events.length;
  t.strictSame([count(['2001:DB8:0::2', '198.51.100.2']), count(['198.51.100.3'])], [0, 1]);
});

t.test('an export of 1.6 shows no change by them, and is recomputed so', async (t) => {
  const afterOf = (version?: number) => {
    const changes = createChanges();
    if (version !== undefined) changes.follow(version);
    return [...BASE, SET].map((event) => changes.take(event as WrittenEvent)).at(-1)?.after;
  };
  t.strictSame([afterOf(), afterOf(19_873_633)], [SET.data, {}]);
});
