import t from 'tap';
import { compareWithKernel } from './compare.ts';

t.test('the exit judges invented firewalls as the kernel does', { timeout: 1_200_000 }, (t) =>
  compareWithKernel(t, process.env['ARCTIC_LONG'] === '1' ? 900 : 200),
);
