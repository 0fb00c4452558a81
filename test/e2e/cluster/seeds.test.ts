import t from 'tap';
import { testSchedules } from './life.ts';

t.setTimeout(900_000);
testSchedules(t, ['ci']);
