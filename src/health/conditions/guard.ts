import { asOperator, asRoot, step } from '../../../events/remedy.ts';
import { shellWord } from '../../../events/text/shell-word.ts';
import type { Condition } from '../contract.ts';
import { of } from './of-facts.ts';

const GUARD = 'the guard (the firewall rules that enforce on_failure reject)';

export const GUARD_CONDITIONS: readonly Condition[] = [
  {
    code: 'guard-kept',
    severity: 'warning',
    area: 'services',
    summary:
      'The event log is older than the guard, usually after a restore. The agent keeps the newer guard.',
    detect: of(
      'guard',
      ({ kept }) =>
        kept && {
          text: `the event log is older than ${GUARD}. Until the log catches up, the agent keeps those rules as they are.`,
          steps: [
            step('Wait until this host has fetched its missing events from another member.'),
            asOperator(
              'If the events are lost, continue without them. Then change a service or route on this host.',
              'arctic cluster resume',
            ),
          ],
        },
    ),
  },
  {
    code: 'guard-unsaved',
    severity: 'warning',
    area: 'services',
    summary: 'The agent cannot save the guard, so the next boot would load outdated rules.',
    detect: of(
      'guard',
      ({ unsaved }) =>
        unsaved !== undefined && {
          text: `the next boot would load an outdated copy of ${GUARD}: ${unsaved}`,
          steps: [step('Fix that cause. The agent retries every 10 s.')],
        },
    ),
  },
  {
    code: 'guard-full',
    severity: 'warning',
    area: 'services',
    summary: "The guard's table of client addresses is nearly full.",
    detect: of(
      'guard',
      ({ full }) =>
        full && {
          text: `${GUARD} tracks nearly 65,535 client addresses on this exit. At that limit it drops new clients of transparent services and of this host's own programs.`,
          steps: [
            asRoot('Look for spoofed addresses.', 'nft list table inet arctic_guard'),
            step('Give the routes a source network.'),
          ],
        },
    ),
  },
  {
    code: 'guard-network-lost',
    // The network may be one that no service uses. Traffic that fails raises its own warning.
    severity: 'info',
    area: 'services',
    summary:
      'A local network is down. The guard drops decrypted traffic to it, which would otherwise leave by the default route.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ guard }) =>
      guard &&
      (guard.lost ?? []).map(({ cidr, interface: name }) => ({
        subject: cidr,
        text: `this host has lost its network ${cidr} on ${name}. It drops decrypted traffic to that network, which would otherwise leave by the default route.`,
        steps: [
          asRoot(`Bring ${name} up again.`, `ip link set ${shellWord(name)} up`),
          asRoot(
            'If the network has moved or no longer exists, add a temporary route to it. The agent then stops dropping traffic for that network.',
            `ip route add ${cidr} via GATEWAY`,
          ),
        ],
      })),
  },
];
