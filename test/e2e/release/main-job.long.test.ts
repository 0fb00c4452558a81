import t from 'tap';
import { RELEASES } from '../../../ops/lab/release.ts';
import { mainJobBeside } from './main-job.ts';

for (const release of RELEASES)
  for (const role of ['entry', 'exit'] as const)
    t.test(`${release} as ${role}`, { timeout: 1_200_000 }, (t) => mainJobBeside(t, release, role));
