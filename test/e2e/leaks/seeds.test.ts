import t from 'tap';
import { testSeeds } from './invented.ts';

t.jobs = 2;
testSeeds(t, '2,7');
