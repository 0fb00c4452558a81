import t from 'tap';
import { takeSecondPaths } from '../topologies/second-paths.ts';

t.test('branches of 1.11.0 use a standby hub and a direct link', { timeout: 900_000 }, (t) =>
  takeSecondPaths(t, '1.11.0'),
);
