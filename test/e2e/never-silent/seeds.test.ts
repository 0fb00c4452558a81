import t from 'tap';
import { testSeeds } from './invented.ts';

testSeeds(t, '1', 2);
