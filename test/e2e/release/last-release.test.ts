import t from 'tap';
import { LAST_RELEASE } from '../../../ops/lab/release.ts';
import { mainJobBeside } from './main-job.ts';

t.test(`the main job beside ${LAST_RELEASE}`, { timeout: 600_000 }, (t) =>
  mainJobBeside(t, LAST_RELEASE, 'exit'),
);
