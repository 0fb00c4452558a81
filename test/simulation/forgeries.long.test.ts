import t from 'tap';
import { LIMITED_EVENTS } from '../../events/roles/standing.ts';
import { readForgeries } from './forgeries.ts';

t.setTimeout(1_800_000);
const [FIRST_SEED = 2, SEEDS = 1] = process.env['ROLE_SEEDS']?.split(',').map(Number) ?? [];
for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1)
  t.test(`seed ${seed}: the whole share of a limited member breaks no reader`, (t) =>
    readForgeries(t, seed, LIMITED_EVENTS),
  );
