/** The story that an operator reads when one site is dead. */
import t from 'tap';
import { WIZARD_PLAN } from '../../cluster/plan.ts';
import { checkScreens } from './screens.ts';

await t.test('a dead branch and a dead head office', (t) => checkScreens(t, WIZARD_PLAN, 'shop'));
