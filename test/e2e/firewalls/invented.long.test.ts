import t from 'tap';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { openedPorts } from './through-route.ts';

t.test('the first seeds find the ports that 1.5.0 opens', { timeout: 1_200_000 }, async (t) => {
  const { length } = await openedPorts(t, 8, await releaseCommand('1.5.0'));
  t.ok(length > 0, `${length} ports`);
});

t.test('no route opens a port that the kernel closes', { timeout: 1_200_000 }, async (t) => {
  t.strictSame(await openedPorts(t, process.env['ARCTIC_LONG'] === '1' ? 200 : 20), []);
});
