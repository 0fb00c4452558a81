/** The tests that the release gate adds to those of `.ci/run`. Each needs the package, a build of the last release, or many labs. */
export const GATE_LIST: readonly string[] = [
  ...['first-week', 'reboot', 'rolling-upgrade'].map((name) => `test/e2e/package/${name}.long.test.ts`),
  ...['compose', 'last-release', 'safe-defaults'].map((name) => `test/e2e/release/${name}.test.ts`),
  'test/e2e/topologies/direct.long.test.ts',
];
