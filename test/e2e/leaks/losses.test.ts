/** The search for plaintext without its rounds of disturbances. These seeds have two forms of routing, a failover and removals. */
import t from 'tap';
import { testSeeds } from './invented.ts';

t.jobs = 2;
testSeeds(t, '24,107,124', { isShort: true });
