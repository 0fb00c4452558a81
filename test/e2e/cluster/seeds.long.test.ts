import { availableParallelism } from 'node:os';
import t from 'tap';
import { storedNames, storedSchedule } from '../../cluster/stored.ts';
import { testSchedules } from './life.ts';
import { REAL_STEPS } from './steps.ts';

t.setTimeout(7_200_000);
// A cluster with its witnesses takes a whole slow core on average, and two at its peaks.
t.jobs = availableParallelism() >= 4 ? 2 : 1;
const isReal = (name: string) => storedSchedule(name).every((step) => step.name in REAL_STEPS);
testSchedules(t, [...storedNames('every-step'), ...storedNames('failed').filter(isReal)]);
