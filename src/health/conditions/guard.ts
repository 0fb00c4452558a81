import type { Condition } from '../contract.ts';
import type { GuardFacts } from '../facts.ts';

const condition = (
  code: string,
  summary: string,
  textOf: (guard: GuardFacts) => string | false,
  remedy: string,
): Condition => ({
  code,
  severity: 'warning',
  area: 'services',
  summary,
  symptoms: [],
  dependsOn: [],
  detect({ guard }) {
    const text = guard && textOf(guard);
    return guard && (text ? [{ text, remedy }] : []);
  },
});

export const GUARD_CONDITIONS: readonly Condition[] = [
  condition(
    'guard-kept',
    'The guard of `reject` is newer than the event log.',
    ({ kept }) =>
      kept &&
      "the event log is older than this host's guard, so changes of services do not update the guard.",
    "Let the host catch up with a member. If the events are lost, run 'arctic cluster resume' and change a service or route on this host.",
  ),
  condition(
    'guard-unsaved',
    'The guard for the next boot is out of date.',
    ({ unsaved }) => unsaved !== undefined && `the guard for the next boot is out of date: ${unsaved}`,
    'Remove the cause. The agent tries again every 10 s.',
  ),
  condition(
    'guard-full',
    'The guard has little room for further clients.',
    ({ full }) =>
      full &&
      "the guard tracks nearly 65,535 clients of this exit's own programs and transparent services. At that limit it drops new clients.",
    "Look for forged addresses in 'nft list table inet arctic_guard', and give the routes a source network.",
  ),
  {
    code: 'guard-network-lost',
    // The network may be one that no service uses. Traffic that fails raises its own warning.
    severity: 'info',
    area: 'services',
    summary: 'The guard drops decrypted traffic to a local network whose port is down.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ({ guard }) =>
      guard &&
      (guard.lost ?? []).map(({ cidr, interface: name }) => ({
        subject: cidr,
        text: `this host has lost its network ${cidr} on ${name}. The guard drops decrypted traffic to it, which would take the default route.`,
        remedy: `Bring ${name} up again. If the network has moved or is gone, run 'ip route add ${cidr} via GATEWAY' once, and the agent forgets it.`,
      })),
  },
];
