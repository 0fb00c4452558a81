/** The schedules that have found a fault. The simulation plays most of them too. */
import t from 'tap';
import { storedNames, storedSchedule } from '../../cluster/stored.ts';
import { stored, testSchedules } from './life.ts';
import { REAL_STEPS } from './steps.ts';

t.setTimeout(7_200_000);
const isReal = (name: string) => storedSchedule(name).every((step) => step.name in REAL_STEPS);
testSchedules(t, stored(storedNames('failed').filter(isReal)));
