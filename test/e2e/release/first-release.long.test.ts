import t from 'tap';
import { FIRST_RELEASE } from '../../../ops/lab/release.ts';
import { mainJobBeside } from './main-job.ts';

for (const role of ['entry', 'exit'] as const)
  t.test(`${FIRST_RELEASE} as ${role}`, { timeout: 1_200_000 }, (t) => mainJobBeside(t, FIRST_RELEASE, role));
