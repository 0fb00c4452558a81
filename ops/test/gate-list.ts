/** The tests that the release gate adds to those of `.ci/run`. Each needs the package, or a build of the last release. */
export const GATE_LIST: readonly string[] = [
  ...['first-week', 'reboot', 'rolling-upgrade'].map((name) => `test/e2e/package/${name}.long.test.ts`),
  ...['compose', 'last-release', 'safe-defaults'].map((name) => `test/e2e/release/${name}.test.ts`),
];
