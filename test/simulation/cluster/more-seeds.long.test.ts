/** The second hundred seeds. In a file of their own they can use another core or host. */
import t from 'tap';
import { WIZARD_PLAN } from '../../cluster/plan.ts';
import { checkSeeds } from './seeds.ts';

await checkSeeds(t, WIZARD_PLAN, 103, process.env['ARCTIC_LONG'] === '1' ? 100 : 1);
