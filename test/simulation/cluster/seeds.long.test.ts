import t from 'tap';
import { WIZARD_PLAN } from '../../cluster/plan.ts';
import { checkSeeds } from './seeds.ts';

await checkSeeds(t, WIZARD_PLAN, 3, process.env['ARCTIC_LONG'] === '1' ? 100 : 20);
