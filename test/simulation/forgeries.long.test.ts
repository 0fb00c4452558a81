import t from 'tap';
import { LIMITED_EVENTS } from '../../events/roles/standing.ts';
import { seeds } from '../seeds.ts';
import { readForgeries } from './forgeries.ts';

t.setTimeout(1_800_000);
for (const seed of seeds('2'))
  t.test(`seed ${seed}: the whole share of a limited member breaks no reader`, (t) =>
    readForgeries(t, seed, LIMITED_EVENTS),
  );
