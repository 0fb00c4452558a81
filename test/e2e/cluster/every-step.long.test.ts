/** These schedules together have every kind of step. */
import t from 'tap';
import { storedNames } from '../../cluster/stored.ts';
import { stored, testSchedules } from './life.ts';

t.setTimeout(7_200_000);
testSchedules(t, stored(storedNames('every-step')));
