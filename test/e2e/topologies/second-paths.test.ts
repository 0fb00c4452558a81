import t from 'tap';
import { takeSecondPaths } from './second-paths.ts';

t.test('traffic takes the paths that are left', { timeout: 600_000 }, (t) => takeSecondPaths(t));
