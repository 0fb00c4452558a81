import t from 'tap';
import { hasOtherSeeds, seeds } from '../../seeds.ts';
import { drawn, stored, testSchedules } from './life.ts';

const schedules = hasOtherSeeds ? seeds('1').map((seed) => drawn(seed)) : stored(['ci']);
t.setTimeout(900_000 * schedules.length);
testSchedules(t, schedules);
