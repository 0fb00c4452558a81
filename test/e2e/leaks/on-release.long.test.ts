import t from 'tap';
import { findLeaks } from './invented.ts';

t.test('the search finds the leaks of 1.5.0', { timeout: 900_000 }, async (t) => {
  t.not(Object.keys(await findLeaks(t, 5, '1.5.0')).length, 0);
});
