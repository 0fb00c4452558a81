import t from 'tap';
import { HARMFUL } from './foreign.ts';
import { testSeeds } from './invented.ts';

testSeeds(t, '5,6', Object.keys(HARMFUL).length);
