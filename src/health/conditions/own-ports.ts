import { asRoot } from '../../../events/remedy.ts';
import type { Condition } from '../contract.ts';

const COMMON = { severity: 'warning', area: 'kernel', dependsOn: ['host-no-privilege'] } as const;

export const OWN_PORT_CONDITIONS: readonly Condition[] = [
  {
    ...COMMON,
    code: 'host-firewall-undecided',
    summary:
      "Arctic cannot evaluate a rule of the exit's firewall. To be safe, it blocks clients from any port on the exit that the rule might close.",
    symptoms: ['Traffic is not being routed'],
    detect: ({ ownPorts }) =>
      ownPorts?.undecided.map(({ rule, ports, listing }) => ({
        subject: rule,
        text: `Arctic cannot evaluate ${rule}. If this rule applies to clients of a route, they cannot reach ${ports.join(', ')} of this host.`,
        steps: [
          asRoot('Review the rule.', listing),
          asRoot('If those clients need a port, accept their connections to it before that rule.'),
        ],
      })),
  },
  {
    ...COMMON,
    code: 'host-firewall-skips-tunnel',
    summary: "The exit's firewall closes a UDP port on its uplink, but not on the tunnel interfaces.",
    detect: ({ ownPorts }) =>
      ownPorts?.tunnelled.map(({ rule, ports, listing }) => ({
        subject: rule,
        text: `clients of a route can reach ${ports.join(', ')} of this host, because ${rule} does not apply to the tunnel's interfaces.`,
        steps: [
          asRoot('Review the rule.', listing),
          asRoot(
            'To block these clients, apply the rule to arctun* too. With firewalld, put arctun+ in its own zone.',
          ),
        ],
      })),
  },
  {
    ...COMMON,
    code: 'host-firewall-opened',
    summary: 'A firewalld rule for a routed network also opens every TCP port of this host.',
    detect: ({ ownPorts }) =>
      ownPorts?.unguarded.map((address) => ({
        subject: address,
        text: `a firewalld rule accepts every TCP port of this host's address ${address}.`,
        steps: [
          asRoot(
            'Find the rich rule and remove it. An exit does not need it.',
            'firewall-cmd --list-all-zones',
          ),
          asRoot('If this host is an entry, run the checks again to get narrower rules.', 'arctic doctor'),
        ],
      })),
  },
];
