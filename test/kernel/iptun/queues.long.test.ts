import t from 'tap';
import { checkFullLine } from './queues.ts';

t.setTimeout(300_000);
t.test('several threads share the queue of a line', { timeout: 200_000 }, (t) => checkFullLine(t, 3));
