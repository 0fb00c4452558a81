import t from 'tap';
import { openedPorts } from './through-route.ts';

t.test('no route opens a port that the kernel closes', { timeout: 1_200_000 }, async (t) => {
  t.strictSame(await openedPorts(t, process.env['ARCTIC_LONG'] === '1' ? 200 : 20), []);
});
