import { MARK } from '../../../projections/desired/contract.ts';
import type { NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  bitwise,
  goTo,
  hostWord,
  IPPROTO_TCP,
  interfaceNameBytes,
  jumpTo,
  loadCt,
  loadImmediate,
  loadMeta,
  lookupMap,
  masquerade,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchMark,
  matchOutputInterface,
  setMark,
  sourceNat,
  storeCtMark,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { BEHIND_FILTERS, BEHIND_NAT, base, PRIORITY } from '../firewall/hooks.ts';
import {
  accept,
  cameDirectly,
  errorToAnswerer,
  INTERFACES,
  interfacesMap,
  isOriginal,
  isReply,
  markSent,
  matchCtKind,
  matchKind,
  mayRenumber,
  notAnError,
  restingGoesDirectly,
  restingSet,
  staysOnLink,
  unmark,
} from '../firewall/packets.ts';
import { classify, classifyChains, loadAddress } from '../firewall/select.ts';
import type { SecondLook } from '../firewall/swap.ts';
import type { TableFrame } from '../firewall/table-frame.ts';
import { DEVICES, type DesiredTunnels, deviceName, marksOfServices, restingMarks } from './desired.ts';
import { clampChains, type MssClamps } from './mss-clamps.ts';
import { keptRules, TRANSIT, transitChain, transitSet } from './transit.ts';
import { compileTwins, keepTwinsApart, TUNNELS } from './twins.ts';

/**
 * Compiles what is desired into `table inet arctic_iptun`. Pure.
 *
 *   prerouting   out of a tunnel: a connection remembers the tunnel in its conntrack mark, and nothing more is decided.
 *                An answer goes the way its connection came: into that tunnel, or directly. What a route or an arrival
 *                interface claims gets the target peer's mark; an `ip rule` leads it to the peer's TUN device.
 *                That a route has claimed a connection stands in its mark, for when the route is gone (passing-flows.ts).
 *   transit      only on a hub (transit.ts).
 *   output       the same for what this host sends itself.
 *   postrouting  what came out of a tunnel leaves as this host's own; what goes into one keeps its source.
 *   clamp_...    only on a host with MSS clamps (mss-clamps.ts).
 *   ..._again    empty but while a table takes another's place (firewall/swap.ts).
 *
 * Never captured: TCP (the other engine's), what is addressed to this host or to a group, what it sends elsewhere by destination NAT, neighbour discovery, what carries
 * the own mark. An operator's mark on a packet is overwritten only where a route claims the packet.
 */
export const TUNNEL_TABLE = { family: 'inet', name: 'arctic_iptun' } as const;

/** One step before NF_IP_PRI_NAT_SRC: the first to translate a connection is the only one. */
const NAT_SOURCE = 99;

/**
 * The table without its maps of routes, or undefined when this host has no tunnel. `owned` claims the owner flag, so that a
 * foreign `flush ruleset` passes it by; then it goes with the agent, as the devices do.
 */
export function compileTunnelRuleset(
  desired: DesiredTunnels,
  owned: boolean,
  clamps: MssClamps = {},
  hasZones = true,
): TableFrame | undefined {
  if (desired.iptun.peers.length === 0) return undefined;
  const marks = marksOfServices(desired);
  const { classes } = desired.firewall;
  const resting = restingMarks(desired);
  const interfaces = desired.firewall.services.filter(({ interface_name, service_id }) => {
    const mark = marks.get(service_id);
    return interface_name !== null && mark !== undefined && !resting.includes(mark);
  });
  const sets: NftSet[] = [
    {
      name: TUNNELS,
      keyTypes: ['ifname'],
      dataType: 'mark',
      elements: desired.iptun.peers.map(({ mark }) => ({
        key: interfaceNameBytes(deviceName(mark)),
        data: hostWord(mark),
      })),
    },
  ];
  if (interfaces.length > 0)
    sets.push(interfacesMap(interfaces, ({ service_id }) => marks.get(service_id) ?? 0));
  if (resting.length > 0) sets.push(restingSet(resting));
  const tunnels = desired.iptun.peers.map(({ mark }) => mark);
  const twins =
    tunnels.length > 1 && desired.tproxy.exits.length > 0
      ? compileTwins(tunnels, interfaces.length > 0 ? [] : classes, hasZones)
      : undefined;
  const isHub = twins !== undefined && desired.firewall.services.length > 0;
  if (isHub) sets.push(transitSet(tunnels));
  return {
    ...TUNNEL_TABLE,
    ...(owned ? { owned: true } : {}),
    sets: [...sets, ...(twins?.sets ?? [])],
    chains: [
      preroutingChain(interfaces.length > 0, resting.length > 0),
      { name: 'arrived', rules: [...(twins ? keepTwinsApart : []), ...arrivedRules] },
      ...(twins?.chains ?? []),
      ...renumberChains(interfaces.length > 0),
      onwardChain(isHub),
      ...(isHub ? [transitChain(resting.length > 0)] : []),
      outputChain(resting.length > 0, isHub),
      { name: 'translated', base: base('route', 'output', BEHIND_NAT), rules: [translated] },
      postroutingChain,
      ...clampChains(clamps),
      ...secondLook,
      ...classifyChains(classes, undefined, keptRules),
    ],
  };
}

const notTcp: NftRule = {
  comment: "TCP is the TCP engine's",
  expressions: [...matchL4Protocol(IPPROTO_TCP), accept],
};

/** Of a connection that came out of a tunnel. */
const cameByTunnel = matchCtKind(MARK.tunnel);
/** Sent by this host or not. */
const matchIntoTunnel = matchMark(MARK.tunnel, (MARK.kindMask & ~MARK.sent) >>> 0);

const answers = (sent: readonly NftExpression[] = []): readonly NftRule[] => [
  {
    comment: 'answers to what came out of a tunnel',
    expressions: [...isReply, ...cameByTunnel, loadCt('mark'), storeMeta('mark'), ...sent, accept],
  },
  { comment: 'answers go the way their connection came', expressions: [...isReply, accept] },
];

/** Follows what looks for a route. */
const pastResting = (hasResting: boolean): readonly NftRule[] =>
  hasResting ? [{ comment: 'the peer is out of reach: directly', expressions: restingGoesDirectly }] : [];

const byInterface: NftRule = {
  comment: 'arrival on the interface of a service',
  expressions: [loadMeta('iifname'), lookupMap(INTERFACES), storeMeta('mark'), accept],
};

const preroutingChain = (hasInterfaces: boolean, hasResting: boolean): NftChain => ({
  name: 'prerouting',
  base: base('filter', 'prerouting'),
  rules: [
    notTcp,
    { comment: 'out of a tunnel', expressions: [...matchInputInterface(DEVICES), goTo('arrived')] },
    { comment: 'loopback', expressions: [...matchInputInterface('lo'), accept] },
    // Before the rest: until the masquerade is undone, after this chain, an answer is addressed to this host.
    ...answers(),
    cameDirectly,
    ...staysOnLink,
    ...(hasInterfaces ? [byInterface] : []),
    classify,
    ...pastResting(hasResting),
    {
      comment: 'a connection remembers that a route led it into a tunnel',
      expressions: [
        ...matchKind(MARK.tunnel),
        ...notAnError,
        ...matchCtStatus({ confirmed: true, dnat: false }),
        loadImmediate(hostWord(MARK.entered)),
        storeCtMark(),
      ],
    },
  ],
});

const rememberTunnel = [loadMeta('iifname'), lookupMap(TUNNELS), storeCtMark()];

const arrivedRules: readonly NftRule[] = [
  {
    // Not only a new one: the number of a peer may change under it.
    comment: 'a connection remembers its tunnel',
    expressions: [...isOriginal, ...notAnError, ...rememberTunnel],
  },
  {
    comment: 'so does one that a helper expected',
    expressions: [...matchCtStatus({ confirmed: false }), ...rememberTunnel],
  },
  {
    comment: 'not back into it, by a mark that others took from conntrack',
    expressions: [...matchIntoTunnel, ...setMark(0)],
  },
  {
    // As what this host sends, or the question would be answered past our rules (policy-rules.ts).
    comment: 'firewalls that check sources find the way back',
    expressions: [
      ...matchMark(0),
      loadMeta('iifname'),
      lookupMap(TUNNELS),
      bitwise(hostWord(~MARK.sent >>> 0), hostWord(MARK.sent)),
      storeMeta('mark'),
    ],
  },
];

/** Only known once destination NAT has had its turn. What this host answers keeps the mark of its connection. */
const translated: NftRule = {
  comment: 'sent elsewhere by this host',
  expressions: [...matchIntoTunnel, ...isOriginal, ...matchCtStatus({ dnat: true }), ...unmark],
};

const onwardChain = (isHub: boolean): NftChain => ({
  name: 'onward',
  base: base('filter', 'prerouting', BEHIND_FILTERS),
  rules: [
    {
      // The mark was for those firewalls alone: by it the packet would be led back itself.
      comment: 'out of a tunnel and on',
      expressions: [
        ...matchInputInterface(DEVICES),
        ...matchIntoTunnel,
        ...setMark(0),
        ...(isHub ? [] : [accept]),
      ],
    },
    ...(isHub
      ? [{ comment: 'through this hub', expressions: [...matchInputInterface(DEVICES), goTo(TRANSIT)] }]
      : []),
    translated,
    { comment: 'the number of the tunnel', expressions: [...mayRenumber(MARK.tunnel), goTo('renumber')] },
  ],
});

const renumberChains = (hasInterfaces: boolean): readonly NftChain[] => [
  {
    name: 'filtered',
    base: base('route', 'output', BEHIND_FILTERS),
    rules: [
      {
        comment: 'the number of the tunnel',
        expressions: [...mayRenumber(MARK.tunnel | MARK.sent), jumpTo('renumber')],
      },
      { comment: 'sent by this host', expressions: [...matchKind(MARK.tunnel), ...markSent] },
    ],
  },
  {
    name: 'renumber',
    rules: [
      notTcp,
      {
        comment: 'answers to a tunnel',
        expressions: [...isReply, ...cameByTunnel, loadCt('mark'), storeMeta('mark')],
      },
      { comment: 'answers', expressions: [...isReply, verdict('return')] },
      ...(hasInterfaces ? [byInterface] : []),
      classify,
    ],
  },
];

const outputChain = (hasResting: boolean, isHub: boolean): NftChain => ({
  name: 'output',
  base: base('route', 'output'),
  rules: [
    notTcp,
    // An answer to what came directly cannot be told from a question then; and it is servers that are left untracked.
    { comment: 'not tracked', expressions: [...matchCtState('untracked'), accept] },
    { comment: 'sockets of the agent', expressions: [...matchKind(MARK.own), accept] },
    ...answers(markSent),
    {
      // A wide route to the client's site may cover the server, and that site would send the quote back unencrypted.
      comment: 'errors to the server of what came out of a tunnel',
      expressions: [...errorToAnswerer, ...cameByTunnel, isHub ? goTo(TRANSIT) : accept],
    },
    ...staysOnLink,
    classify,
    ...pastResting(hasResting),
    { comment: 'claimed by a route', expressions: [...matchKind(MARK.tunnel), ...markSent] },
  ],
});

/** What the first look has sent into a tunnel. */
const taken: NftRule = {
  comment: 'into a tunnel',
  expressions: [...matchIntoTunnel, accept],
};
/** What the chains behind ours pass by while a table takes another's place. */
export const SECOND_LOOK: SecondLook = new Map([
  ['prerouting_again', { repeats: 'prerouting', decided: [taken] }],
  ['onward_again', { repeats: 'onward', decided: [] }],
  ['output_again', { repeats: 'output', decided: [taken] }],
  // A flow whose first packet was missed would leave with its own address for ever. The kernel passes by what has been bound.
  ['postrouting_again', { repeats: 'postrouting', decided: [] }],
]);
const secondLook: readonly NftChain[] = [
  {
    name: 'prerouting_again',
    base: base('filter', 'prerouting', PRIORITY + 1),
    rules: [],
  },
  {
    name: 'onward_again',
    base: base('filter', 'prerouting', BEHIND_FILTERS + 1),
    rules: [],
  },
  {
    name: 'output_again',
    base: base('route', 'output', PRIORITY + 1),
    rules: [],
  },
  {
    name: 'postrouting_again',
    base: base('nat', 'postrouting', NAT_SOURCE + 1),
    rules: [],
  },
];

const postroutingChain: NftChain = {
  name: 'postrouting',
  base: base('nat', 'postrouting', NAT_SOURCE),
  rules: [
    // The peer lets in whom the routes name, and not this host, as which others (Docker, a gateway) send what leaves.
    ...(['ipv4', 'ipv6'] as const).map((family) => ({
      comment: `into a tunnel as who it is, ${family}`,
      expressions: [
        ...matchOutputInterface(DEVICES),
        ...matchFamily(family),
        loadAddress(family, 'source'),
        sourceNat(family),
      ],
    })),
    {
      comment: 'out of a tunnel and on as this host',
      expressions: [...matchInputInterface(DEVICES), masquerade()],
    },
  ],
};
