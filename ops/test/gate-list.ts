/** The long files and the variants that a release needs, beside the stored cases. All have fixed seeds. */
import { onKernel, resultName, WITH_SANITIZERS } from './variants.ts';

const files = (folder: string, ...names: readonly string[]): string[] =>
  names.map((name) => `test/${folder}/${name}.test.ts`);

export const GATE_LIST: readonly string[] = [
  // Install, reboot, upgrade and purge, and the other ways to install.
  ...files(
    'e2e/package',
    'first-week.long',
    'reboot.long',
    'rolling-upgrade.long',
    'tarball.long',
    'image.long',
    'npm.long',
    'arm64.long',
  ),
  // The features beside the last release.
  ...files(
    'e2e/release',
    'admission.long',
    'backup.long',
    'chain.long',
    'history.long',
    'large-writes.long',
    'own-address.long',
    'plain-http.long',
    'second-paths.long',
    'tunnel-line.long',
    'tunnel-threads.long',
  ),
  ...files('e2e/manual', 'files.long', 'sites.long'),
  ...files('e2e/cluster', 'every-step.long'),
  ...files('simulation/cluster', 'found.long'),
  ...files('fault', 'crash-points', 'bit-flips'),
  // The corpora of the fuzzers, with sanitizers.
  ...files('fuzz', 'relay', 'tunnel', 'kcp'),
  // The oldest kernel: netlink, the rules, TPROXY, and agents with a service.
  ...[
    ...files('kernel', 'compliance', 'reconcilers/firewall', 'tproxy'),
    ...files('e2e', 'firewalls/gateway'),
  ].map((file) => resultName(file, onKernel('5.10'))),
  // The end-to-end files that do the most in C++.
  ...files(
    'e2e',
    'main-job',
    'failures/failover',
    'security/hostile',
    'services/admission',
    'services/flows',
    'services/kcp',
    'services/keep-source',
    'topologies/chain',
    'topologies/dial-only',
    'uplinks/death',
  ).map((file) => resultName(file, WITH_SANITIZERS)),
];
