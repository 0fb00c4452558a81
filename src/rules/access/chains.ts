/**
 * The guard's chains for the access rules. Pure.
 *
 * The kernel shows a NAT chain only the first packet of a connection, so an established flow meets none of these rules. They
 * precede the engines, which never see a denied packet. The relay checks the TCP connections of peers (relay/config/access.h).
 *
 *   access_arrival   a packet out of a tunnel, before destination NAT. It is dropped, because its entry has sent the refusal.
 *   access_client    a packet that a route takes, whether its service is carried or bypassed. Its sender gets an error.
 *   access_own       the same for this host's programs.
 *
 * Two more checks begin in the guard's filter chains, because they need the result of destination NAT or of routing:
 *
 *   access_translated   a peer's connection that this host has sent to another address of a site. A `deny` of either refuses it.
 *   access_uplink       a packet that this gateway forwards to or from the internet (projections/access/uplink.ts).
 *
 * When a flow changes its path, a hub may see a reply first (tunnel/site-flows.ts). It passes a packet that could answer an allowed
 * connection on to the far site, whose gateway knows whether there is one.
 */

import type { DesiredAccess, DesiredFirewall } from '../../../projections/desired/contract.ts';
import type { NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  interfaceNameBytes,
  jumpTo,
  loadMeta,
  loadSocket,
  lookupSet,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchLocalSource,
  rejectAsProhibited,
  rejectWithReset,
  setMark,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { networkIndex } from '../../vocabulary/net/network-index.ts';
import { isDial } from '../guard/inner-networks.ts';
import { hooked } from '../hooks.ts';
import { withoutOpener } from '../shared/flow-keys.ts';
import { networkSets } from '../shared/network-sets.ts';
import {
  accept,
  devicesSet,
  fromAgent,
  fromAgentSocket,
  ifSigned,
  isHandedOver,
  peekInterface,
  staysOnLink,
  toAnotherHost,
} from '../shared/packets.ts';
import { FAMILIES, ifRouted } from '../shared/select.ts';
import {
  notIntoTunnel,
  notOutOfTunnel,
  otherThanTcp,
  outOfTunnel,
  segment,
  tcp,
} from '../shared/shortcuts.ts';
import { deniedSet, noteDenial } from '../tunnel/drop-probes.ts';
import { accessCounts, countRule } from './counters.ts';
import { compileJudges } from './judges.ts';
import { admissionChain, logRules, logSets } from './log.ts';
import { ifWithdrawn, withdrawnSet } from './withdrawn.ts';

const LIMITED = 'access_limited';
const UPLINKS = 'access_uplinks';

const rule = (comment: string, ...expressions: readonly NftExpression[]): NftRule => ({
  comment,
  expressions,
});
const refuse = goTo('access_refuse');
const related = rule('a helper expects it', ...matchCtState('related'), accept);

const onUplink = (side: 'iifname' | 'oifname') => [loadMeta(side), lookupSet(UPLINKS)];

const refusalChains: readonly NftChain[] = [
  admissionChain,
  { name: 'access_log', rules: logRules(FAMILIES, [loadMeta('mark')]) },
  {
    name: 'access_denied',
    rules: [
      ...FAMILIES.map((family) =>
        rule(`count, ${family}`, ...matchFamily(family), loadMeta('mark'), ...countRule(family)),
      ),
      rule('the access log', jumpTo('access_log')),
      rule('the mark had the number of its rule', ...setMark(0), refuse),
    ],
  },
  {
    name: 'access_refuse',
    rules: [
      ...noteDenial(outOfTunnel),
      rule('out of a tunnel', ...outOfTunnel, verdict('drop')),
      // A reset for a stray segment could end a connection that is allowed.
      rule('invalid', ...matchCtState('invalid'), verdict('drop')),
      ...ifSigned(rejectAsProhibited()),
      rule('refuse TCP', ...tcp, rejectWithReset()),
      rule('refuse other protocols', rejectAsProhibited()),
    ],
  },
];

/** For a filter chain. No NAT chain sees a packet without an entry in conntrack, so each of them counts as a first packet. */
const checkStateless: NftRule = rule(
  'access rules, for a packet without a connection',
  ...matchCtState('invalid', 'untracked'),
  ...outOfTunnel,
  jumpTo('access_peer'),
);

/** The networks of other sites that a packet reaches from here only through their gateways, which apply the rules again. */
export function onwardNetworks({ guarded_networks }: DesiredFirewall): readonly Cidr[] {
  const { site, remote = [], bypasses = [] } = guarded_networks ?? {};
  const { overlaps } = networkIndex(bypasses.flatMap(({ cidr, is_reply }) => (is_reply ? cidr : [])));
  return site ? remote.filter((cidr) => !overlaps(cidr)) : [];
}

/** The guard has the maps of the routes and of the services' interfaces. */
export function compileAccess(desired: DesiredFirewall, access: DesiredAccess, addresses: readonly string[]) {
  const { classes, services } = desired;
  const judges = compileJudges(access, addresses);
  const listed = networkSets(
    'access_listed',
    [...new Set(access.listed)].map((cidr) => ({ cidr })),
  );
  const limited = access.peers.filter(({ limited_to }) => limited_to !== undefined);
  const granted = networkSets(
    'access_granted',
    limited.flatMap(({ mark, limited_to = [] }) => limited_to.map((cidr) => ({ cidr, tunnel: mark }))),
  );
  const onward = networkSets(
    'access_onward',
    onwardNetworks(desired).map((cidr) => ({ cidr })),
  );
  const own = networkSets(
    'access_own_site',
    access.own.map((cidr) => ({ cidr })),
  );
  const toOtherSite = onward
    .lookups('dest')
    .map(({ name, match }) =>
      rule(`its destination is in ${name}`, ...match, ...toAnotherHost, goTo('access_onward')),
    );
  const fromListed = toOtherSite.length > 0 ? 'access_from_site' : 'access_listed_arrival';
  const asRequest = rule('it opens a connection', goTo('access_listed_arrival'));
  const hasInterfaces = services.some(({ interface_name }) => interface_name !== null);
  const bySource = (name: string, ifListed: string, otherwise: string): NftChain => ({
    name,
    rules: [...listed.ifSource(goTo(ifListed)), rule("its source is in no site's list", goTo(otherwise))],
  });
  const ifTaken = (chain: string): readonly NftRule[] => [
    ...staysOnLink,
    ...ifRouted(classes, 'packet', goTo(chain)),
  ];

  const chains: readonly NftChain[] = [
    {
      ...hooked('guard', 'access_arrival'),
      rules: [rule('out of a tunnel', ...outOfTunnel, goTo('access_peer'))],
    },
    {
      ...hooked('guard', 'access_client'),
      rules: [
        rule('out of a tunnel', ...outOfTunnel, accept),
        related,
        ...ifWithdrawn(refuse),
        // Conntrack has lost the connection, and may take its server for the opener.
        rule(
          'to an open socket of the relay',
          ...segment,
          loadSocket('transparent'),
          compare('==', '01'),
          accept,
        ),
        ...ifTaken('access_by_client'),
        ...(hasInterfaces
          ? [rule('the interface of a service', ...peekInterface, goTo('access_by_client'))]
          : []),
      ],
    },
    {
      ...hooked('guard', 'access_own'),
      rules: [
        rule('sockets of the agent', ...fromAgent, accept),
        rule("the copy of a client's SYN", ...isHandedOver, accept),
        rule('sockets of the agent, with another mark', ...fromAgentSocket, accept),
        related,
        ...ifWithdrawn(refuse),
        rule('an open connection', ...segment, accept),
        ...ifTaken('access_by_own'),
      ],
    },
    bySource('access_by_client', 'access_listed_client', 'access_other_client'),
    bySource('access_by_own', 'access_listed_client', 'access_other_own'),
    {
      name: 'access_peer',
      rules: [
        related,
        ...ifWithdrawn(refuse),
        ...granted.ifSource(goTo(fromListed)),
        rule('a limited member', loadMeta('iifname'), lookupSet(LIMITED), goTo('access_by_limited')),
        rule('a full member', goTo('access_by_full')),
      ],
    },
    bySource('access_by_limited', 'access_forged', 'access_other_arrival'),
    bySource('access_by_full', fromListed, 'access_other_arrival'),
    {
      name: 'access_translated',
      rules: listed
        .lookups('dest')
        .map(({ name, match }) => rule(`it now leads to ${name}`, ...match, goTo('access_peer'))),
    },
    {
      name: 'access_translated_dial',
      rules: listed
        .lookups('dest')
        .map(({ name, match }) => rule(`it now leads to ${name}`, ...match, goTo('access_listed_arrival'))),
    },
    {
      name: 'access_uplink',
      rules: [
        rule('an error, or a helper expects it', ...matchCtState('related'), verdict('return')),
        // A gateway beside its router has one interface for both sides.
        ...own
          .lookups('dest')
          .map(({ name, match }) =>
            rule(`to ${name}`, ...onUplink('iifname'), ...match, goTo('access_inbound')),
          ),
        rule('to the internet', ...onUplink('oifname'), goTo('access_outbound')),
        rule('from the internet', ...onUplink('iifname'), ...notIntoTunnel, goTo('access_inbound')),
      ],
    },
    { name: 'access_from_site', rules: [...toOtherSite, asRequest] },
    {
      name: 'access_onward',
      rules: [
        rule('either end may send first', ...withoutOpener, goTo('access_answer')),
        rule('an open connection', ...segment, goTo('access_answer')),
        rule('an echo reply or an error', ...otherThanTcp, ...matchCtState('invalid'), goTo('access_answer')),
        asRequest,
      ],
    },
    ...judges.chains,
    ...refusalChains,
  ];
  const sets = [
    ...judges.sets,
    ...listed.sets,
    ...granted.sets,
    ...onward.sets,
    ...own.sets,
    ...logSets,
    {
      name: UPLINKS,
      keyTypes: ['ifname'],
      elements: (access.uplink?.interfaces ?? []).map((name) => ({ key: interfaceNameBytes(name) })),
    } satisfies NftSet,
    devicesSet(
      LIMITED,
      limited.map(({ mark }) => mark),
    ),
    ...FAMILIES.flatMap((family) => [accessCounts(family), withdrawnSet(family), deniedSet(family)]),
  ];
  const isTranslated = matchCtStatus({ dnat: true, confirmed: false });
  const toUplink = [...notOutOfTunnel, jumpTo('access_uplink')];
  /** For the guard's filter chains. No shortcut takes a packet that they judge. */
  const checks = {
    prerouting: [
      checkStateless,
      rule(
        'access rules, behind destination NAT',
        ...isTranslated,
        ...outOfTunnel,
        jumpTo('access_translated'),
      ),
    ],
    output: [
      rule(
        "access rules, for a dial with a client's address",
        ...isTranslated,
        ...isDial,
        ...matchLocalSource('!='),
        jumpTo('access_translated_dial'),
      ),
    ],
    forward: access.uplink
      ? [
          rule('access rules, for a first packet', ...matchCtStatus({ confirmed: false }), ...toUplink),
          rule('the same, without a connection', ...matchCtState('invalid', 'untracked'), ...toUplink),
        ]
      : [],
  };
  return { chains, checks, sets: [...new Map(sets.map((set) => [set.name, set])).values()] };
}
