import t from 'tap';
import { findLeaks, testSeeds } from './invented.ts';

t.jobs = 3;
t.test('the search finds the leaks of 1.5.0', { timeout: 900_000 }, async (t) => {
  t.not(Object.keys(await findLeaks(t, 5, '1.5.0')).length, 0);
});
testSeeds(t, process.env['ARCTIC_LONG'] === '1' ? Array.from({ length: 26 }, (_, at) => 1 + at) : [3, 10]);
testSeeds(t, process.env['ARCTIC_LONG'] === '1' ? [101, 102, 103, 104] : [103]);
