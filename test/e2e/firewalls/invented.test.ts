import t from 'tap';
import { openedPorts } from './through-route.ts';

t.test('no route opens a port that the kernel closes', { timeout: 240_000 }, async (t) => {
  t.strictSame(await openedPorts(t, 8), []);
});
