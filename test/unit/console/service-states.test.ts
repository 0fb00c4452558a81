import t from 'tap';
import { summaryOf } from '../../../src/console/service-states.ts';

/** The map's label for a pair of sites with these services. */
function labelOf(...all: { state: string; traffic?: string }[]): string {
  const { inState, word } = summaryOf(
    all.map((one) => ({ ...one, verdict: { status: 'unknown', faults: [] } })),
  );
  return `${inState} ${word}`;
}

t.test('the map says what happens to the traffic, and never calls plaintext "down"', async (t) => {
  const bypassed = { state: 'down', traffic: 'direct' } as const;
  const rejected = { state: 'down', traffic: 'refused' } as const;
  t.equal(labelOf({ state: 'up' }), '1 carried');
  t.equal(labelOf({ state: 'up' }, bypassed), '1 bypassed');
  t.equal(labelOf(rejected, rejected), '2 rejected');
  t.equal(labelOf(bypassed, rejected), '2 not carried');
  t.equal(labelOf({ state: 'up' }, { state: 'unknown' }), '1 unknown');
});
