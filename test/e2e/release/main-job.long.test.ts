import t from 'tap';
import { RELEASES } from '../../../ops/lab/release.ts';
import { mainJobBeside } from './main-job.ts';

// last-release.test.ts has 1.8.0 as the exit.
for (const release of RELEASES)
  for (const role of ['entry', 'exit'] as const)
    if (release !== '1.8.0' || role !== 'exit')
      t.test(`${release} as ${role}`, { timeout: 1_200_000 }, (t) => mainJobBeside(t, release, role));
