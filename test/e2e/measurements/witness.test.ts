import t from 'tap';
import { witness } from './witness.ts';

t.test('usage agrees with the clients and the interfaces', { timeout: 300_000 }, (t) =>
  witness(t, { seed: 1, link: { rateMbit: 200, delayMs: 2 }, transport: 'tcp', killed: 'entry' }),
);
