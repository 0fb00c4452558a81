import t from 'tap';
import type { Observation, Service } from '../../../src/console/answers.ts';
import { summaryOf } from '../../../src/console/service-states.ts';

/** The map's label for a pair of sites with one service for each observation. */
function labelOf(...all: Pick<Observation, 'state' | 'traffic'>[]): string {
  const rows = all.map((one, index) => ({ id: `svc_${index}`, reason: null, bits_per_second: null, ...one }));
  const services = rows.map(({ id }) => ({ id }) as Service);
  const { inState, word } = summaryOf(services, new Map(rows.map((row) => [row.id, row])));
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
