import t from 'tap';
import { testSeeds } from './invented.ts';

t.jobs = 2;
testSeeds(t, process.env['ARCTIC_LONG'] ? '2,7' : '7');
