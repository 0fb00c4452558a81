/** The tests that the release gate adds to those of `.ci/run`. Each needs the package, a build of the last release, many labs, or third-party programs. */
export const GATE_LIST: readonly string[] = [
  'test/e2e/manual/site-recipes.test.ts',
  ...['first-week', 'reboot', 'rolling-upgrade'].map((name) => `test/e2e/package/${name}.long.test.ts`),
  ...['compose', 'last-release', 'safe-defaults'].map((name) => `test/e2e/release/${name}.test.ts`),
  'test/e2e/topologies/direct.long.test.ts',
];
