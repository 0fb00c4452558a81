import t from 'tap';
import { FIRST_RELEASE, LAST_RELEASE, RELEASES } from '../../../ops/lab/release.ts';
import { mainJobBeside } from './main-job.ts';

// first-release.long.test.ts has the first release, and last-release.test.ts has the last one as the exit.
for (const release of RELEASES.filter((one) => one !== FIRST_RELEASE))
  for (const role of ['entry', 'exit'] as const)
    if (release !== LAST_RELEASE || role !== 'exit')
      t.test(`${release} as ${role}`, { timeout: 1_200_000 }, (t) => mainJobBeside(t, release, role));
