import { asRoot } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';

const COMMON = { severity: 'warning', area: 'kernel' } as const;

export const OWN_PORT_CONDITIONS: readonly Condition[] = [
  {
    ...COMMON,
    code: 'host-firewall-undecided',
    summary:
      "Arctic cannot evaluate one of the exit's firewall rules, so it blocks carried connections to " +
      'every port that the rule might cover. This affects only ports on the exit itself.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ ownPorts }) =>
      ownPorts?.undecided.map(({ rule, ports, listing }) => ({
        subject: rule,
        text: `Arctic cannot evaluate ${rule}. To be safe, Arctic blocks carried connections to ${ports.join(', ')} of this host if the rule might apply to them.`,
        steps: [
          asRoot('Review the rule.', listing),
          asRoot(
            'If clients need one of the blocked ports, add an accept rule for that port above the rule that Arctic cannot evaluate.',
          ),
        ],
      })),
  },
  {
    ...COMMON,
    code: 'host-firewall-skips-tunnel',
    summary:
      "The exit's firewall blocks a UDP port on the uplink, but clients can still reach that port through Arctic's tunnel.",
    detect: ({ ownPorts }) =>
      ownPorts?.tunnelled.map(({ rule, ports, listing }) => ({
        subject: rule,
        text: `clients that connect through Arctic can reach ${ports.join(', ')} of this host, because ${rule} does not apply to the tunnel's interfaces.`,
        steps: [
          asRoot('Review the rule.', listing),
          asRoot(
            'To block these clients, also apply the rule to the tunnel interfaces (arctun*). With firewalld, put the tunnel interfaces (arctun+) in their own zone.',
          ),
        ],
      })),
  },
  {
    ...COMMON,
    code: 'host-firewall-opened',
    summary:
      'A firewalld rule that accepts traffic for an Arctic route is too broad: it also opens every TCP port on this host.',
    detect: ({ ownPorts }) =>
      ownPorts?.unguarded.map((address) => ({
        subject: address,
        text: `a firewalld rule accepts every TCP port of this host's address ${address}.`,
        steps: [
          asRoot(
            'Find the firewalld rich rule and remove it. If this host is only an exit, it needs no replacement rule.',
            'firewall-cmd --list-all-zones',
          ),
          asRoot(
            'If this host is an entry, run the checks again. The output then has the commands that replace the rule.',
            'arctic doctor',
          ),
        ],
      })),
  },
];
