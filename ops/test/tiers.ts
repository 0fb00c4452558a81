/** `npm test` runs the quick files, and `.ci/run` adds the slow ones. The soak runs the long ones, and the release gate a few of them. */
export type Tier = 'quick' | 'slow' | 'long';

/** The main job on real agents. Every other end-to-end test is slow. */
const QUICK_END_TO_END = [
  'e2e/failures/reject',
  'e2e/firewalls/gateway',
  'e2e/main-job',
  'e2e/services/flows',
];

/** In the other rooms a test is quick unless it is listed here. These take more than about ten seconds on two busy cores. */
const SLOW = [
  'kernel/engines/bounds',
  'kernel/engines/burst',
  'kernel/engines/callbacks',
  'kernel/engines/killed',
  'kernel/engines/narrow-hop',
  'kernel/engines/native-relay',
  'kernel/engines/own-host',
  'kernel/engines/rest',
  'kernel/engines/resume',
  'kernel/engines/resume-storm',
  'kernel/engines/simulated',
  'kernel/engines/standby',
  'kernel/engines/starved-path',
  'kernel/engines/stops',
  'kernel/engines/threads',
  'kernel/engines/wrong-answers',
  'kernel/firewalls/invented',
  'kernel/iptun/border',
  'kernel/iptun/changes',
  'kernel/iptun/connection-tracking',
  'kernel/iptun/engine',
  'kernel/iptun/first-packet',
  'kernel/iptun/hostile',
  'kernel/iptun/integrity',
  'kernel/iptun/neighbours',
  'kernel/iptun/paths',
  'kernel/iptun/queues',
  'kernel/iptun/reconciler',
  'kernel/iptun/sockets',
  'kernel/iptun/uplinks',
  'kernel/kcp/narrow-path',
  'kernel/kcp/native-relay',
  'kernel/kcp/ports',
  'kernel/reconcilers/drift',
  'kernel/reconcilers/killed',
  'kernel/reconcilers/narrowed-routes',
  'kernel/reconcilers/neighbours',
  'kernel/reconcilers/sequences',
  'kernel/reconcilers/uplinks',
  'kernel/simulated-packets',
  'simulation/audit-series',
  'simulation/clients',
  'simulation/cluster/bundle',
  'unit/cli/audit-bundle',
  'simulation/cluster/returned-exit',
  'simulation/cluster/repeats',
  'simulation/cluster/standby',
  'simulation/cluster/story',
  'simulation/silence',
  'simulation/convergence',
  'simulation/false-positives',
  'simulation/far-behind',
  'simulation/forgeries',
  'simulation/forks',
  'simulation/former-member',
  'simulation/line',
  'simulation/one-way',
  'simulation/path',
  'simulation/repair',
  'simulation/roles',
  'simulation/spread',
  'simulation/tunnel',
  'simulation/tunnel-faults',
  'simulation/tunnel-standby',
  'simulation/uplinks',
  'simulation/verdicts',
  'simulation/worst-day',
  'unit/agent/damper',
  'unit/api/bootstrap',
  'unit/api/events',
  'unit/api/fuzz',
  'unit/api/member-answers',
  'unit/api/requests',
  'unit/cli/dry-run',
  'unit/cli/outcomes',
  'unit/cluster-rules',
  'unit/engines/tproxy/boundary',
  'unit/engines/tproxy/decode-corpus',
  'unit/engines/tproxy/link-corpus',
  'unit/engines/tproxy/member-rules',
  'unit/events/audit',
  'unit/events/local-witness',
  'unit/events/verify',
  'unit/gossip/anti-entropy',
  'unit/gossip/rewind',
  'unit/gossip/stolen-identity',
  'unit/measurements/clients',
  'unit/measurements/faults',
  'unit/measurements/model',
  'unit/measurements/routes',
  'unit/projections/effect',
  'unit/projections/periods',
  'unit/projections/waypoints',
  'unit/reconcilers/refusals',
  'unit/reconcilers/refused-messages',
  'unit/reconcilers/route-changes',
  'unit/setup/install',
  'unit/toolchain/answer-types',
  'unit/toolchain/checks',
];

/** These need every core, and would starve the tests beside them or be starved by them. */
const ALONE = [
  'e2e/cluster/every-step.long',
  'e2e/cluster/found.long',
  'e2e/cluster/seeds',
  'e2e/history/why-slow.long',
  'e2e/membership/convergence-crowd.long',
];

const pathOf = (name: string): string => `test/${name}.test.ts`;

export const LISTED_FILES = [...QUICK_END_TO_END, ...SLOW, ...ALONE].map(pathOf);

export const runsAlone = (file: string): boolean => ALONE.map(pathOf).includes(file);

/** `file`: a path from the root. */
export function tierOf(file: string): Tier {
  if (/^test\/(fault|fuzz)\/|\.long\.test\.ts$/.test(file)) return 'long';
  if (file.startsWith('test/e2e/')) return QUICK_END_TO_END.map(pathOf).includes(file) ? 'quick' : 'slow';
  return SLOW.map(pathOf).includes(file) ? 'slow' : 'quick';
}
