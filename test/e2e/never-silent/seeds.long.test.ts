import t from 'tap';
import { HARMFUL } from './foreign.ts';
import { findSilence, testSeeds } from './invented.ts';

const harmful = Object.keys(HARMFUL).length;

t.test('the search finds the faults of 1.6.0', { timeout: 900_000 }, async (t) => {
  t.not(Object.keys(await findSilence(t, 1, harmful, '1.6.0')).length, 0);
});

testSeeds(t, '5,6', harmful);
