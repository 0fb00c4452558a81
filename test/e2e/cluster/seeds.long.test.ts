import t from 'tap';
import { storedNames } from '../../cluster/stored.ts';
import { testSchedules } from './life.ts';

t.setTimeout(7_200_000);
t.jobs = 2;
testSchedules(t, [...storedNames('every-step'), ...storedNames('failed')]);
