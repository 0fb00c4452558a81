import { asFullMember, asRoot, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Condition, Instance } from '../contract.ts';
import type { CountedPackets, Facts, GuardFacts, PairFacts, SiteFacts, UndeclaredNetwork } from '../facts.ts';
import { about, aboutNamed } from './of-facts.ts';

function undeclared({ site, cidr, isAssumed, refused }: UndeclaredNetwork, facts: Facts): Instance {
  const command = `arctic sites update ${shellWord(site.name)} --add-networks ${cidr}`;
  const steps = [
    asFullMember(
      `Add the network to the site.${isAssumed ? ' Check its prefix length first.' : ''}`,
      command,
    ),
    asFullMember(
      'If the network must not reach other sites, mark it as local.',
      `arctic sites update ${shellWord(site.name)} --add-local-networks ${cidr}`,
    ),
  ];
  if (refused === undefined)
    return {
      subject: cidr,
      severity: 'info',
      text: `this gateway has the network ${cidr}, which is not a part of site ${site.name}. Arctic carries no traffic from it or to it.`,
      steps,
    };
  // `status` prints only the text of a condition.
  return {
    ...aboutNamed('service', refused.service, facts),
    text: `site ${site.name} lacks the network of its client ${refused.client}, so other sites refuse that client. To add ${cidr}, run on a full member: '${command}'.`,
    steps,
  };
}

function incomplete({ name, gateways, hasSharedAddress }: SiteFacts['sites'][number]): Instance | undefined {
  const site = shellWord(name);
  if (gateways === 0)
    return {
      text: `site ${name} has no gateway, so its networks cannot be reached.`,
      steps: [
        asFullMember('Invite a new gateway.', `arctic peers invite --site ${site}`),
        asFullMember('Or delete the site and its routes.', `arctic sites delete ${site}`),
      ],
    };
  if (gateways === 1 || hasSharedAddress) return undefined;
  return {
    text: `site ${name} has two gateways but no shared address, so other sites may send its traffic to the gateway that its hosts do not use.`,
    steps: [
      asFullMember(
        'Give the address that keepalived moves between the gateways.',
        `arctic sites update ${site} --shared-address ADDRESS`,
      ),
    ],
  };
}

function blocked(cidr: string, site: string | undefined, counted: CountedPackets | undefined): Instance {
  const { packets = 0, sample } = counted ?? {};
  const example = sample ? `, such as one from ${sample.source} to ${sample.destination}` : '';
  return {
    subject: cidr,
    text: [
      site === undefined
        ? `${cidr} has no route through Arctic anymore, so this host keeps its traffic off the default route.`
        : `${cidr} is no longer connected through site ${site}, so the gateways keep its traffic off their default routes.`,
      ...(packets > 0
        ? [`This host has blocked ${packets} packet${packets === 1 ? '' : 's'}${example}.`]
        : []),
    ].join(' '),
    steps: [
      step('If the network is gone, or has a route of its own, no action is needed.'),
      asFullMember(
        'If its traffic may follow the default route, NOT encrypted, release it.',
        `arctic sites release ${cidr}`,
      ),
      ...(site === undefined
        ? [
            step(
              "On a host that has left its cluster, stop the agent and run 'arctic agent --lift-guard' instead.",
            ),
          ]
        : []),
    ],
  };
}

function unheld({ site, address, partner, fault }: PairFacts): Instance {
  const word = shellWord(site);
  const setUp = step(
    'Check that keepalived runs on both gateways, with this configuration.',
    `arctic sites keepalived ${word}`,
  );
  if (fault === 'misplaced')
    return {
      subject: address,
      text: `the shared address ${address} of site ${site} is in no network of this gateway, so this gateway cannot take it over.`,
      steps: [
        asFullMember(
          "Give the address that the site's hosts use as their router.",
          `arctic sites update ${word} --shared-address ADDRESS`,
        ),
        step('If the address is right, give this gateway an address of its own in that LAN.'),
      ],
    };
  if (fault === 'abandoned')
    return {
      subject: address,
      text: `${partner} is down, and this gateway has not taken over the shared address ${address} of site ${site}.`,
      steps: [setUp],
    };
  return {
    subject: address,
    text: `neither gateway of site ${site} holds the shared address ${address}, so other sites may send its traffic to the gateway that its hosts do not use.`,
    steps: [
      setUp,
      asFullMember(
        "If the site's hosts use another address as their router, correct it.",
        `arctic sites update ${word} --shared-address ADDRESS`,
      ),
    ],
  };
}

const cutOff = ({ site, address, partner }: PairFacts): Instance => ({
  subject: address,
  severity: 'warning',
  text: `no host in the LAN of ${address} replies to this gateway, so ${partner} carries the traffic of site ${site} without an idle gateway.`,
  steps: [step("Check this gateway's cable, and the VLAN of its switch port.")],
});

type LostLan = NonNullable<GuardFacts['lostLans']>[number];

const RETIRE_PART = asRoot(
  'If you retired a part of a wider network, add a static route to that part and delete it again. The agent then forgets the part.',
  'ip route add CIDR via GATEWAY',
);

function lanFault({ cidr, interface: name, fault, isBehindRouter }: LostLan) {
  const device = shellWord(name);
  if (fault === 'interface_down')
    return { text: `${name} is down`, step: asRoot(`Bring ${name} up again.`, `ip link set ${device} up`) };
  if (fault === 'no_carrier')
    return { text: `${name} has no carrier`, step: step(`Check the cable of ${name}, and its switch port.`) };
  const command = `ip route add ${cidr} ${isBehindRouter ? 'via GATEWAY' : `dev ${device}`}`;
  const lead = isBehindRouter ? 'Add' : `Check that ${name} has its address. If it does, add`;
  return {
    text: `the route to ${cidr} on ${name} is gone`,
    step: asRoot(`${lead} the route again.`, command),
  };
}

export const SITE_CONDITIONS: readonly Condition[] = [
  {
    code: 'site-lan-unreachable',
    severity: 'critical',
    area: 'services',
    summary:
      "A gateway has lost its route or its carrier to the networks of its site. The severity is 'warning' if it still reaches one of them, or while its partner holds the shared address.",
    symptoms: ['Traffic is not being routed', 'Connection timeout'],
    detect({ guard, siteFacts }) {
      if (guard === undefined) return undefined;
      const faults = [...new Map(guard.lostLans?.map(lanFault).map((one) => [one.text, one])).values()].slice(
        0,
        3,
      );
      const site = siteFacts?.own;
      if (site === undefined || faults.length === 0) return [];
      const part =
        guard.hasOtherLans &&
        guard.lostLans
          ?.slice(0, 3)
          .map(({ cidr }) => cidr)
          .join(', ');
      return [
        {
          // The loss of the remaining networks is then a condition of its own, with its own times.
          ...(part && { subject: part }),
          text: `this gateway cannot deliver to ${part ? `${part} at ` : ''}site ${site.name}: ${faults.map(({ text }) => text).join('; ')}.`,
          steps: [
            ...faults.map((one) => one.step),
            asFullMember(
              'If the site has other networks now, list them.',
              `arctic sites update ${shellWord(site.name)} --networks CIDRS`,
            ),
            ...(part ? [RETIRE_PART] : []),
          ],
          ...((part || site.isStandby) && { severity: 'warning' as const }),
        },
      ];
    },
  },
  {
    code: 'site-network-missing',
    severity: 'warning',
    area: 'services',
    summary:
      "A network at a site is not among the site's networks. The severity is 'info' until its clients try to reach another site.",
    symptoms: ['Traffic is not being routed'],
    detect: (facts) => facts.siteFacts?.undeclared.map((one) => undeclared(one, facts)),
  },
  {
    code: 'site-network-blocked',
    severity: 'info',
    area: 'services',
    summary:
      'A protected network has lost its site or its route, and is blocked until it is released. It is a warning while a host without peers blocks packets.',
    symptoms: ['Traffic is not being routed'],
    detect({ siteFacts, guard, peers }) {
      if (siteFacts === undefined) return undefined;
      const sites = new Map(siteFacts.blocked.map(({ cidr, site }) => [cidr, site]));
      const counts = new Map(guard?.blocked?.map((one) => [one.cidr, one]));
      return [...new Set([...sites.keys(), ...counts.keys()]).difference(new Set(siteFacts.awaited))].map(
        (cidr) => ({
          ...blocked(cidr, sites.get(cidr), counts.get(cidr)),
          ...(peers?.length === 0 && counts.get(cidr)?.packets && { severity: 'warning' as const }),
        }),
      );
    },
  },
  {
    code: 'site-network-is-local',
    severity: 'warning',
    area: 'services',
    summary:
      'A network of another site is also on an interface of this gateway, such as the one to its modem.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ siteFacts }) =>
      siteFacts?.clashes.map(({ site, cidr, device, local }) => ({
        subject: cidr,
        text: `site ${site} has the network ${cidr}, and this gateway has ${local} on ${device}. It can reach only one of the two.`,
        steps: [
          step(
            `Renumber the network on ${device}, or that of site ${site}. Until then, use no name server in it.`,
          ),
        ],
      })),
  },
  {
    code: 'site-same-subnet',
    severity: 'warning',
    area: 'services',
    summary: 'A branch and the hub have the same subnet, and only one of them has given it another prefix.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ siteFacts }) =>
      siteFacts?.sameSubnets.map(({ site, far, cidr, free = 'PREFIX' }) => ({
        subject: `${cidr} of ${far}`,
        text: `site ${site} and the network ${cidr} of ${far} cannot reach each other, because the hosts of ${site} have the same addresses.`,
        steps: [
          asFullMember(
            `Give that network a second prefix, which only sites like ${site} use.`,
            `arctic sites update ${shellWord(far)} --add-networks ${cidr}=${free}`,
          ),
        ],
      })),
  },
  {
    code: 'site-incomplete',
    severity: 'warning',
    area: 'services',
    summary:
      'A site lacks a gateway, a service to or from the hub, or the shared address of its two gateways.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ siteFacts }) =>
      siteFacts?.sites.flatMap((site) => {
        const found = incomplete(site);
        return found ? { ...about('site', site), subject: `site ${site.name}`, ...found } : [];
      }),
  },
  {
    code: 'shared-address-unheld',
    severity: 'warning',
    area: 'services',
    summary:
      'No working gateway of a pair holds its shared address, or the address is in no network of this gateway.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ pair }) => {
      if (pair === undefined) return undefined;
      return pair?.fault && ['unheld', 'abandoned', 'misplaced'].includes(pair.fault) ? [unheld(pair)] : [];
    },
  },
  {
    code: 'shared-address-doubled',
    severity: 'critical',
    area: 'services',
    summary:
      "Both gateways of a pair hold its shared address. The severity is 'warning' on a gateway that is cut off from its LAN.",
    symptoms: ['Traffic is not being routed'],
    detect: ({ pair }) => {
      if (pair?.fault === 'cut_off') return [cutOff(pair)];
      if (pair?.fault !== 'doubled') return pair === undefined ? undefined : [];
      const { site, address, partner } = pair;
      return [
        {
          subject: address,
          text: `this gateway and ${partner} both hold the shared address ${address} of site ${site}, so replies may take the wrong gateway and get lost.`,
          steps: [
            step(
              "Remove the address from both gateways' own network configuration. Only keepalived may add it.",
            ),
            step(
              'Allow VRRP (IP protocol 112) between the gateways, and give both the same virtual_router_id.',
            ),
          ],
        },
      ];
    },
  },
  {
    code: 'site-networks-overlap',
    severity: 'info',
    area: 'services',
    summary:
      "Two sites or peers have overlapping networks. The severity is 'warning' if two sites have the same network.",
    detect: ({ siteFacts }) =>
      siteFacts?.overlaps.map(({ outer: { owner, cidr }, inner }) => ({
        subject: `${inner.cidr} of ${inner.owner.name} and ${owner.name}`,
        text:
          cidr === inner.cidr
            ? `${owner.name} and ${inner.owner.name} both have the network ${cidr}. A host that connects to both can use it for only one of them.`
            : `the network ${cidr} of ${owner.name} contains ${inner.cidr} of ${inner.owner.name}, so clients at ${owner.name} can appear with those addresses.`,
        ...(cidr === inner.cidr && owner.isSite && inner.owner.isSite && { severity: 'warning' }),
        steps: [
          asFullMember(
            'Unless the overlap is intended, give each of the two only its own networks.',
            `arctic ${owner.isSite ? 'sites' : 'peers'} update ${shellWord(owner.name)} --${owner.isSite ? '' : 'client-'}networks CIDRS`,
          ),
        ],
      })),
  },
];
