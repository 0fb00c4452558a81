import t from 'tap';
import { runThreads } from './threads.ts';

t.setTimeout(220_000);
t.test('a relay with several threads', { timeout: 200_000 }, runThreads);
