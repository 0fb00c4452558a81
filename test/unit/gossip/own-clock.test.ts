import t from 'tap';
import { clockHoldReason } from '../../../src/gossip/machine/own-clock.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';

const NAMES = ['paris', 'rome', 'oslo', 'bonn', 'kyiv'];
const views = {
  peers: { get: (id: string) => ({ name: NAMES[Number(id.slice(5))] }) },
} as unknown as Parameters<typeof clockHoldReason>[1];
/** Of the peers in order: how far each clock is from ours, ms; undefined when it is not known. */
const reason = (
  skews: readonly (number | undefined)[],
  state: 'active' | 'suspect' | 'unreachable' = 'active',
): string | undefined =>
  clockHoldReason(
    skews.map((skew, i) => ({ peer: `peer_${i}` as PeerId, state, skew })),
    views,
  );

t.test('a clock that is ahead of most others dates nothing', async (t) => {
  t.equal(reason([]), undefined, 'alone');
  t.equal(reason([0, -60_000]), undefined, 'within what peers take');
  t.equal(reason([600_000, 90_000]), undefined, 'behind');
  t.equal(reason([undefined, undefined]), undefined, 'nothing known');
  t.match(reason([-61_000]), /^its clock is 61 s ahead of the clock of paris, so /);
  t.equal(reason([-120_000, 0]), undefined, 'two of three agree');
  t.equal(reason([-120_000, -120_000, 0, 0]), undefined, 'three of five');
  t.match(reason([-120_000, -90_000, 0]), /is 90 s ahead of the clock of paris, rome, so /, 'by the least');
  t.match(reason([-9e9, -9e9, -9e9, -9e9, -9e9]), /ahead of the clock of paris, rome, oslo and 2 more, so /);
});

t.test('who does not answer has no say', async (t) => {
  t.equal(reason([-120_000], 'unreachable'), undefined);
  t.match(reason([-120_000], 'suspect'), /ahead/, 'one that may be gone has');
});

t.test('branches outvote a standby whose clock is behind, and cannot outvote the hub', async (t) => {
  const withBranches = (standby: number, ...branches: number[]) =>
    clockHoldReason(
      [standby, ...branches].map((skew, i) => ({ peer: `peer_${i}`, state: 'active', skew })),
      { peers: { get: (id) => ({ name: id, role: id === 'peer_0' ? undefined : 'limited' }) } },
    );
  const late = -3 * 86_400_000;
  t.equal(withBranches(late, 0, 0, 0), undefined);
  t.equal(withBranches(0, late, late, late), undefined);
  t.match(withBranches(late, late, late, 0), /ahead of the clock of peer_0,/);
});
