import t from 'tap';
import { testSeeds } from './life.ts';

t.setTimeout(600_000);
testSeeds(t, [7], 6);
