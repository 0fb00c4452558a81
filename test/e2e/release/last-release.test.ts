import t from 'tap';
import { mainJobBeside } from './main-job.ts';

t.test('the main job beside 1.8.0', { timeout: 600_000 }, (t) => mainJobBeside(t, '1.8.0', 'exit'));
