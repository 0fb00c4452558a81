import t from 'tap';
import { readForgeries } from './forgeries.ts';

t.setTimeout(300_000);
t.test('arbitrary events of a limited member break no reader', (t) => readForgeries(t, 1, 400));
