import t from 'tap';
import { LAST_RELEASE } from '../../../ops/lab/release.ts';
import { mainJobBeside } from './main-job.ts';

// last-release.test.ts has the release as the exit.
t.test(`${LAST_RELEASE} as the entry`, { timeout: 1_200_000 }, (t) =>
  mainJobBeside(t, LAST_RELEASE, 'entry'),
);
