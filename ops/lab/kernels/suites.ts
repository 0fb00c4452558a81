/** The kernels that the tests run on beside the host's own, each with the Debian release that ships it. */
export const KERNELS: Readonly<Record<string, string>> = {
  '5.10': 'bullseye',
  '6.1': 'bookworm',
  '6.12': 'trixie',
};

/** The test files that run on each of them: netlink, firewall, marks, network, uplinks, tunnel, counts, TPROXY, and agents with a service. */
export const KERNEL_SUITES: readonly string[] = [
  'test/kernel/compliance.test.ts',
  'test/kernel/reconcilers/firewall.test.ts',
  'test/kernel/reconcilers/network.test.ts',
  'test/kernel/reconcilers/uplinks.test.ts',
  'test/kernel/reconcilers/foreign-marks.test.ts',
  'test/kernel/reconcilers/guard-marks.test.ts',
  'test/kernel/reconcilers/lost-address.test.ts',
  'test/kernel/line-counts.test.ts',
  'test/kernel/iptun/border.test.ts',
  'test/kernel/iptun/paths.test.ts',
  'test/kernel/iptun/uplinks.test.ts',
  'test/kernel/firewalls/invented.test.ts',
  'test/kernel/tproxy.test.ts',
  'test/e2e/services/admission.test.ts',
  'test/e2e/services/keep-source.test.ts',
  'test/e2e/firewalls/gateway.test.ts',
  'test/e2e/uplinks/death.test.ts',
];
