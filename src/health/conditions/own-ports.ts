import type { Condition } from '../contract.ts';

const COMMON = { severity: 'warning', area: 'kernel', dependsOn: ['host-no-privilege'] } as const;

export const OWN_PORT_CONDITIONS: readonly Condition[] = [
  {
    ...COMMON,
    code: 'host-firewall-undecided',
    summary: 'The exit keeps its own ports closed because it cannot evaluate a firewall rule.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ ownPorts }) =>
      ownPorts?.undecided.map(({ rule, ports, listing }) => ({
        subject: rule,
        text: `Arctic cannot evaluate ${rule}. If this rule applies to clients of a route, they cannot reach ${ports.join(', ')} of this host.`,
        remedy: `Read it with '${listing}'. If those clients need a port, accept their connections to it before that rule.`,
      })),
  },
  {
    ...COMMON,
    code: 'host-firewall-skips-tunnel',
    summary: 'The firewall closes a UDP port of the exit on its uplink, but not on the tunnel.',
    symptoms: [],
    detect: ({ ownPorts }) =>
      ownPorts?.tunnelled.map(({ rule, ports, listing }) => ({
        subject: rule,
        text: `clients of a route reach ${ports.join(', ')} of this host, because ${rule} does not apply to the tunnel's interfaces.`,
        remedy: `Read it with '${listing}'. To block these clients, apply it to arctun* too. With firewalld, give arctun+ a zone of its own.`,
      })),
  },
  {
    ...COMMON,
    code: 'host-firewall-opened',
    summary: 'A rule of firewalld for a routed network opens every port of the host.',
    symptoms: [],
    detect: ({ ownPorts }) =>
      ownPorts?.unguarded.map((address) => ({
        subject: address,
        text: `firewalld accepts every TCP port of this host's address ${address}, by a rule for that destination.`,
        remedy:
          "Find the rich rule with 'firewall-cmd --list-all-zones', and remove it. An exit needs no such rule. On an entry, 'arctic doctor' then suggests narrower rules.",
      })),
  },
];
