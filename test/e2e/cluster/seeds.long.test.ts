import t from 'tap';
import { testSeeds } from './life.ts';

t.setTimeout(7_200_000);
t.jobs = 3;
testSeeds(t, process.env['ARCTIC_LONG'] === '1' ? [2, 3, 4, 5, 6, 7, 8, 9, 10] : [2, 3, 4], 12);
