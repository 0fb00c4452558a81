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
 * When a flow changes its path, a hub may see a reply first (tunnel/site-flows.ts). It passes a packet that could answer an allowed
 * connection on to the far site, whose gateway knows whether there is one.
 */

import type { PolicyRule } from '../../../projections/access/policy.ts';
import type { DesiredAccess, DesiredFirewall } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  jumpTo,
  loadMeta,
  loadSocket,
  lookupSet,
  matchCtState,
  matchFamily,
  rejectAsProhibited,
  rejectWithReset,
  setMark,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { isHexIn } from '../../vocabulary/net/cidr.ts';
import { networkIndex } from '../../vocabulary/net/network-index.ts';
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
import { FAMILIES, ifRouted, peek } from '../shared/select.ts';
import { otherThanTcp, outOfTunnel, segment, tcp } from '../shared/shortcuts.ts';
import { tally, tallyMap } from '../shared/tally.ts';
import { compileLookups, type Lookups, type Row } from './lookups.ts';
import { ifWithdrawn, withdrawnSet } from './withdrawn.ts';

/** Counts the new connections of each rule. An entry counts those that it allows, and every host those that it denies. */
export const accessCounts = (family: IpFamily): NftSet => tallyMap('access', family, ['mark']);

const LIMITED = 'access_limited';
const EVERYWHERE = ['0.0.0.0/0', '::/0'] as Cidr[];
/** The register behind the longest key. */
const SPARE = 12;

const rule = (comment: string, ...expressions: readonly NftExpression[]): NftRule => ({
  comment,
  expressions,
});
const count = (family: IpFamily) => tally(accessCounts(family).name, family, 1);
const refuse = goTo('access_refuse');
const related = rule('a helper expects it', ...matchCtState('related'), accept);

/** The ways in which a rule can match a sender. */
type Kind = 'address' | 'peer' | 'site' | 'self' | 'answer';

/** `addresses`: those in hex with which the exits see this host's own programs. */
function sendersOf(access: DesiredAccess, addresses: readonly string[]) {
  const isOwnSite = ({ origins }: PolicyRule) => access.site !== undefined && origins.includes(access.site);
  return {
    address: ({ sources }) => sources,
    answer: ({ sources }) => sources,
    peer: ({ origins }) => {
      const named = new Set<string | undefined>(origins);
      return access.peers.flatMap(({ site, mark }) => (named.has(site) ? mark : []));
    },
    site: (one) => (isOwnSite(one) ? EVERYWHERE : []),
    self: ({ sources }) =>
      EVERYWHERE.filter((all) => addresses.some((hex) => isHexIn([all], hex) && isHexIn(sources, hex))),
  } satisfies Record<Kind, (one: PolicyRule) => Row['senders']>;
}

/** The order within a run of rules with one action does not matter. */
function runsOf(rules: readonly PolicyRule[]): readonly (readonly [PolicyRule, ...PolicyRule[]])[] {
  const runs: [PolicyRule, ...PolicyRule[]][] = [];
  for (const one of rules) {
    const last = runs.at(-1);
    if (last?.[0].action === one.action) last.push(one);
    else runs.push([one]);
  }
  return runs;
}

/** The chain returns for a connection that may pass. */
interface Judge {
  readonly name: string;
  readonly kinds: readonly Kind[];
  readonly allows: 'counted' | 'uncounted' | 'ignored';
  /** The chain that judges a denied packet again. */
  readonly appeal?: string;
}

const JUDGES: readonly Judge[] = [
  { name: 'access_listed_client', kinds: ['address'], allows: 'counted' },
  { name: 'access_other_client', kinds: ['address', 'site'], allows: 'counted' },
  { name: 'access_other_own', kinds: ['address', 'site', 'self'], allows: 'counted' },
  { name: 'access_listed_arrival', kinds: ['address'], allows: 'uncounted' },
  { name: 'access_other_arrival', kinds: ['address', 'peer'], allows: 'uncounted' },
  { name: 'access_answer', kinds: ['answer'], allows: 'uncounted', appeal: 'access_listed_arrival' },
  { name: 'access_forged', kinds: ['address', 'peer'], allows: 'ignored' },
];

function compileJudges(access: DesiredAccess, addresses: readonly string[]) {
  const senders = Object.entries(sendersOf(access, addresses));
  const runs = runsOf(access.rules).map((run, at) => {
    const { action } = run[0];
    const lookups = senders.map(([kind, of]): [string, Lookups] => [
      kind,
      compileLookups(
        `${action}${at}_${kind === 'answer' ? 'address' : kind}`,
        run.map((one) => ({ ...one, senders: of(one) })),
        kind === 'answer' ? 'answer' : 'packet',
      ),
    ]);
    return { action, lookups: new Map(lookups) };
  });
  const rulesOf = ({ kinds, allows, appeal }: Judge): readonly NftRule[] =>
    runs.flatMap(({ action, lookups }) =>
      kinds
        .flatMap((kind) => lookups.get(kind)?.tests ?? [])
        .flatMap(({ name, family, match }) => {
          if (action === 'deny' && appeal) return rule(name, ...peek(match, SPARE), goTo(appeal));
          // A full map of counts would end the rule, so the refusal is in a chain of its own.
          if (action === 'deny') return rule(name, ...match, storeMeta('mark'), goTo('access_denied'));
          if (allows === 'ignored') return [];
          const counting = allows === 'counted' ? count(family) : [];
          return rule(name, ...peek(match, SPARE), ...counting, verdict('return'));
        }),
    );
  return {
    sets: runs.flatMap(({ lookups }) => [...lookups.values()].flatMap(({ sets }) => sets)),
    chains: JUDGES.map((judge) => ({ name: judge.name, rules: rulesOf(judge) })),
  };
}

const refusalChains: readonly NftChain[] = [
  {
    name: 'access_denied',
    rules: [
      ...FAMILIES.map((family) =>
        rule(`count, ${family}`, ...matchFamily(family), loadMeta('mark'), ...count(family)),
      ),
      rule('the mark had the number of its rule', ...setMark(0), refuse),
    ],
  },
  {
    name: 'access_refuse',
    rules: [
      rule('out of a tunnel', ...outOfTunnel, verdict('drop')),
      ...ifSigned(rejectAsProhibited()),
      rule('refuse TCP', ...tcp, rejectWithReset()),
      rule('refuse other protocols', rejectAsProhibited()),
    ],
  },
];

/** For a filter chain. No NAT chain sees a packet without an entry in conntrack, so each of them counts as a first packet. */
export const checkStateless: NftRule = rule(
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
    devicesSet(
      LIMITED,
      limited.map(({ mark }) => mark),
    ),
    ...FAMILIES.flatMap((family) => [accessCounts(family), withdrawnSet(family)]),
  ];
  return { chains, sets: [...new Map(sets.map((set) => [set.name, set])).values()] };
}
