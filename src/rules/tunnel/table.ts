import type { KernelFeatures, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  interfaceNameBytes,
  jumpTo,
  loadCt,
  loadImmediate,
  loadMeta,
  lookupMap,
  matchCtLabel,
  matchCtLabels,
  matchCtState,
  matchCtStatus,
  matchInputInterface,
  matchMark,
  setCtLabel,
  setMark,
  storeCtMark,
  storeMeta,
} from '../../kernel/nft/expressions.ts';
import { isCapturing } from '../capture/table.ts';
import { hooked, TABLES } from '../hooks.ts';
import { DEVICES, deviceName } from '../shared/devices.ts';
import { finish, forFamilies, type Template } from '../shared/finish.ts';
import {
  accept,
  dropRestoredMark,
  dropReturned,
  errorToAnswerer,
  fromAgentSocket,
  INTERFACES,
  ifResting,
  interfacesMap,
  isReply,
  markSent,
  marksSet,
  matchCtKind,
  matchIntoTunnel,
  matchKind,
  matchLoopback,
  notAnError,
  onLinkOnly,
  pairsSet,
  redirected,
  restingSet,
  toAnotherHost,
} from '../shared/packets.ts';
import {
  classify,
  classifyChains,
  describeClass,
  familiesWith,
  type Lookup,
  peekClass,
  type View,
} from '../shared/select.ts';
import { isUnderWay } from '../shared/shortcuts.ts';
import type { SecondLook } from '../shared/table-frame.ts';
import { skipUnrouted } from '../shared/unrouted.ts';
import { LABEL, LOCAL_DELIVERY, MARK } from '../state.ts';
import { borderChains, borderSets, otherAnswers } from './border.ts';
import { compileConnections, ofRelay, onlyTunneled, routeTrial } from './connections.ts';
import {
  carriesIpv6,
  type DesiredTunnels,
  guardedEntries,
  hidesClients,
  marksOfServices,
  restingMarks,
} from './desired.ts';
import { probe, probeChains, probeRules, probeSets } from './drop-probes.ts';
import { NOTHING_KEPT } from './kept-plan.ts';
import { compileKeptSources, type KeptSources } from './kept-sources.ts';
import { clampChains, type MssClamps } from './mss-clamps.ts';
import { checkOpener, openerChains, openerSets } from './openers.ts';
import { earlyChains, lateChains } from './outer-chains.ts';
import type { Permits } from './permits.ts';
import { borderShortcuts, choiceShortcuts, leavingShortcuts } from './shortcuts.ts';
import { compileSiteFlows, type SiteFlows } from './site-flows.ts';
import { beforeQueueChain, postroutingChain } from './source-nat.ts';
import { keptRules, TRANSIT, transitChain, transitSet } from './transit.ts';
import { compileTwins, keepTwinsApart, PAIRS, TUNNELS } from './twins.ts';
import { passUnseenAnswers, unseenAnswerChain } from './unseen-answers.ts';
import {
  answerUntracked,
  bypass,
  followParent,
  followReplies,
  GUARDED,
  leaveTunnel,
  recallTunnel,
  rememberTunnel,
  wayBackChains,
  wayBackSets,
} from './way-back.ts';

/**
 * Compiles what is desired into `table inet arctic_iptun`. Pure.
 *
 *   border       a peer's packet must answer a flow, or have a route that permits it (border.ts).
 *   prerouting   out of a tunnel: a connection remembers the tunnel (way-back.ts), and nothing more is decided.
 *                An answer goes the way its connection came: into that tunnel, or directly. Between sites it may take the route
 *                instead (site-flows.ts). A packet of a route or an arrival
 *                interface gets the target peer's mark; an `ip rule` leads it to the peer's TUN device.
 *                That a route has claimed a connection stands in its mark, for when the route is gone (passing-flows.ts).
 *   first_packet keeps an answer from opening an entry in conntrack (openers.ts).
 *   transit      only on a hub (transit.ts).
 *   output       the same for what this host sends itself.
 *   postrouting  what came out of a tunnel leaves as this host's own, unless its service has `keep_source` (kept-sources.ts).
 *                A packet that enters a tunnel keeps its source.
 *   probe        finds the packets of both engines that this host drops (drop-probes.ts).
 *   clamp_...    only on a host with MSS clamps (mss-clamps.ts).
 *
 * Never captured: TCP, unless the capture leaves it to the tunnel (connections.ts), what is addressed to this host or to a group, what it sends elsewhere by destination NAT, neighbour discovery, what carries
 * the own mark. An operator's mark on a packet is overwritten only where a route claims the packet.
 */
export const TUNNEL_TABLE = { family: 'inet', name: TABLES.tunnel } as const;

/**
 * The table without its maps of routes, or undefined when this host has no tunnel. `owned` claims the owner flag, so that a
 * foreign `flush ruleset` passes it by; then it goes with the agent, as the devices do.
 */
export function tunnelTemplate(
  desired: DesiredTunnels,
  owned: boolean,
  clamps: MssClamps = {},
  { ctZones = true, ctLabels = true, nftQueue }: Partial<KernelFeatures> = {},
  permits: Permits = { exact: [], classes: [] },
  kept: KeptSources = NOTHING_KEPT,
  trialQueue?: number,
): Template | undefined {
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
  const isEntry = desired.firewall.services.length > 0;
  const isExit = desired.tproxy.exits.length > 0;
  const capturesTcp = isCapturing(desired.firewall);
  const sources = compileKeptSources(kept, classes, otherAnswers);
  const sites = compileSiteFlows(kept, sources, classes, tunnels);
  const twins =
    tunnels.length > 1 && isExit
      ? compileTwins({
          classes: interfaces.length > 0 ? [] : classes,
          clients: sources.clients,
          owned: kept.entries.flatMap(({ networks }) => networks),
          hidesClients: hidesClients(desired.tproxy),
          hasZones: ctZones,
        })
      : undefined;
  const isHub = twins !== undefined && desired.firewall.services.length > 0;
  if (isHub) sets.push(transitSet(tunnels));
  const guarded = guardedEntries(desired);
  const isGuarded = guarded.length > 0;
  if (isGuarded) sets.push(marksSet(GUARDED, guarded));
  const pairs = pairsSet(
    PAIRS,
    tunnels.map((mark) => [mark, mark]),
  );
  const ahead = (one: Lookup, view: View): readonly NftRule[] => [
    ...keptRules(one, view),
    ...(resting.length > 0 ? [ifResting(describeClass(one), peekClass(one, view), bypass)] : []),
  ];
  const hasIpv6 = carriesIpv6(desired);
  const arrivals = interfaces.length > 0 ? [arrival] : [];
  const [beforeNote, behindNote] = [twins ? keepTwinsApart : [], isHub ? throughHub : []];
  const choices = choiceShortcuts({
    isEntry,
    isExit,
    arrivals,
    sites,
    onward: [...beforeNote, ...behindNote],
  });
  const leaving = leavingShortcuts({
    families: familiesWith(hasIpv6),
    isEntry,
    isExit,
    capturesTcp,
    hasZones: ctZones,
    transit: isHub ? sources.onward : undefined,
  });
  const applies = desired.firewall.applies_forward_rules === true;
  const trials =
    applies && isExit && nftQueue && trialQueue !== undefined
      ? { kind: nftQueue, number: trialQueue }
      : undefined;
  const connections = compileConnections({
    trials,
    probe: capturesTcp ? probeCaptured : [],
    onward: isHub ? throughHub.slice(-1) : [],
  });
  const chains = [
    ...earlyChains(isExit, capturesTcp),
    ...borderChains(permits, sources.border, sites.admitStateless, borderShortcuts(sources.granted)),
    ...sources.chains,
    ...sites.chains,
    preroutingChain(capturesTcp, isExit, isGuarded, choices, sites, trials !== undefined),
    ...choices.chains,
    ...openerChains(classes, isExit),
    ...connections.chains,
    isEntry ? chooseChain(arrivals) : { name: 'choose', rules: [] },
    { name: 'arrived', rules: [...beforeNote, noteTunnel, ...behindNote] },
    { name: 'whence', rules: rememberTunnel },
    claimedChain(desired.firewall.services.every(({ on_failure }) => on_failure === 'direct')),
    unseenAnswerChain,
    ...(twins?.chains ?? []),
    ...(isHub ? [transitChain(sites)] : []),
    outputChain(isHub, isGuarded, isEntry, sites),
    ...wayBackChains(classes, isExit, ctZones, sites.noteRequest),
    ...probeChains,
    ...lateChains(
      isExit,
      capturesTcp,
      sources.onward,
      leaving.rules,
      isEntry && desired.firewall.services.every(({ on_failure }) => on_failure === 'reject'),
    ),
    ...leaving.chains,
    ...(desired.firewall.queues_packets ? [beforeQueueChain] : []),
    postroutingChain(sources, applies && isEntry),
    ...classifyChains(classes, toAnotherHost, ahead),
  ];
  const frame = {
    ...TUNNEL_TABLE,
    ...(owned ? { owned: true } : {}),
    sets: [
      ...sets,
      pairs,
      ...wayBackSets,
      ...borderSets(permits),
      ...sources.sets,
      ...sites.sets,
      ...openerSets,
      ...probeSets,
      ...connections.sets,
      ...(twins?.sets ?? []),
    ],
    // The agent's own links may have either family.
    chains: [...forFamilies(chains, hasIpv6), ...clampChains(clamps)],
  };
  return finish(frame, ctLabels);
}

/** Of a connection that came out of a tunnel. */
const cameByTunnel = matchCtKind(MARK.tunnel);
const fromTunnel = matchInputInterface(DEVICES);

const answers = ({ returnReply }: SiteFlows, sent: readonly NftExpression[] = []): readonly NftRule[] => [
  {
    // It is addressed to the client, but the socket is here. Path MTU discovery depends on it.
    comment: 'an error for a transparent dial of the TCP engine',
    expressions: [
      ...isReply,
      ...matchCtState('related'),
      ...matchCtLabels([LABEL.opener], [LABEL.tunneled]),
      loadCt('protocol'),
      compare('==', '06'),
      ...setMark(MARK.divert),
      ...sent,
      accept,
    ],
  },
  ...returnReply('answers to what came out of a tunnel', [...sent, probe]),
  { comment: 'answers go the way their connection came', expressions: [...isReply, accept] },
  answerUntracked,
  { comment: 'untracked answers to a tunnel', expressions: [...matchKind(MARK.tunnel), ...sent, probe] },
];

const preroutingChain = (
  capturesTcp: boolean,
  isExit: boolean,
  isGuarded: boolean,
  shortcuts: ReturnType<typeof choiceShortcuts>,
  sites: SiteFlows,
  hasTrials: boolean,
): NftChain => ({
  ...hooked('tunnel', 'prerouting'),
  rules: [
    shortcuts.decrypted,
    // An exit must see the replies of a flow whose opener conntrack has guessed (`followReplies`).
    skipUnrouted([...isUnderWay, ...(isExit ? matchCtLabel(LABEL.opened) : [])]),
    ...(hasTrials ? [routeTrial] : []),
    { comment: 'TCP of the relay', expressions: [...ofRelay, capturesTcp ? goTo('captured') : accept] },
    ...shortcuts.fromSite,
    { comment: 'loopback', expressions: [...matchLoopback('=='), accept] },
    ...checkOpener,
    ...(isExit ? [followReplies] : []),
    {
      comment: 'no tunnel has touched it',
      expressions: [
        ...matchCtLabel([LABEL.carried, LABEL.opener], false),
        ...matchMark(0),
        loadCt('mark'),
        compare('==', hostWord(0)),
        ...matchInputInterface(DEVICES, '!='),
        goTo('choose'),
      ],
    },
    ...sites.carryStateless,
    onlyTunneled,
    dropRestoredMark,
    ...recallTunnel,
    { comment: 'out of a tunnel', expressions: [...fromTunnel, goTo('arrived')] },
    ...(isGuarded ? followParent() : []),
    ...answers(sites),
    ...leaveTunnel,
    { comment: 'a question', expressions: [goTo('choose')] },
  ],
});

/** Many firewalls drop invalid packets, and no connection misses them. */
const probeCaptured = probeRules([
  ...matchMark(LOCAL_DELIVERY.fwmark, LOCAL_DELIVERY.fwmask),
  ...matchCtState('new', 'established', 'related', 'untracked'),
]);

const arrival: NftRule = {
  comment: 'arrival on the interface of a service',
  expressions: [
    loadMeta('iifname'),
    lookupMap(INTERFACES),
    ...toAnotherHost,
    storeMeta('mark'),
    goTo('claimed'),
  ],
};

const chooseChain = (arrivals: readonly NftRule[]): NftChain => ({
  name: 'choose',
  rules: [
    { comment: 'answers go the way their connection came', expressions: [...isReply, accept] },
    redirected,
    ...onLinkOnly,
    ...arrivals,
    classify,
    { comment: 'claimed by a route', expressions: [...matchKind(MARK.tunnel), goTo('claimed')] },
  ],
});

const noteCarried: NftRule = {
  comment: 'its answers come by the tunnel',
  expressions: [...notAnError, ...setCtLabel(LABEL.carried)],
};

const claimedChain = (mayGuess: boolean): NftChain => ({
  name: 'claimed',
  rules: [
    dropReturned(...matchCtLabel(LABEL.carried, false)),
    ...(mayGuess ? [passUnseenAnswers] : []),
    noteCarried,
    {
      comment: 'a connection remembers that a route led it into a tunnel',
      expressions: [
        ...notAnError,
        ...matchCtStatus({ confirmed: true }),
        loadImmediate(hostWord(MARK.entered)),
        storeCtMark(),
      ],
    },
    { comment: 'into the tunnel', expressions: [probe] },
  ],
});

const noteTunnel: NftRule = { comment: 'a connection remembers its tunnel', expressions: [jumpTo('whence')] };

const throughHub: readonly NftRule[] = [
  answerUntracked,
  {
    comment: 'an untracked answer to another tunnel',
    expressions: [...matchCtState('untracked'), ...matchKind(MARK.tunnel), accept],
  },
  { comment: 'through this hub', expressions: [goTo(TRANSIT)] },
];

const ownQuestions = (isHub: boolean): readonly NftRule[] => [
  // An answer to what came directly cannot be told from a question then; and it is servers that are left untracked.
  { comment: 'not tracked', expressions: [...matchCtState('untracked'), accept] },
  {
    // A wide route to the client's site may cover the server, and that site would send the quote back unencrypted.
    comment: 'errors to the server of what came out of a tunnel',
    expressions: [...errorToAnswerer, ...cameByTunnel, isHub ? goTo(TRANSIT) : accept],
  },
  redirected,
  ...onLinkOnly,
  classify,
  { ...noteCarried, expressions: [...matchKind(MARK.tunnel), ...noteCarried.expressions] },
  { comment: 'claimed by a route', expressions: [...matchKind(MARK.tunnel), ...markSent, probe] },
];

const outputChain = (isHub: boolean, isGuarded: boolean, isEntry: boolean, sites: SiteFlows): NftChain => ({
  ...hooked('tunnel', 'output'),
  rules: [
    { comment: 'TCP of the relay', expressions: [...ofRelay, accept] },
    { comment: 'sockets of the agent', expressions: [...matchKind(MARK.own), accept] },
    skipUnrouted(isUnderWay),
    onlyTunneled,
    { comment: 'sockets of the agent, with another mark', expressions: [...fromAgentSocket, accept] },
    ...checkOpener,
    dropRestoredMark,
    ...recallTunnel,
    ...(isGuarded ? followParent(markSent) : []),
    ...answers(sites, markSent),
    ...(isEntry ? ownQuestions(isHub) : []),
  ],
});

/** What the first look has sent into a tunnel. */
const taken: NftRule = {
  comment: 'into a tunnel',
  expressions: [...matchIntoTunnel, accept],
};
/** A flow whose first packet missed postrouting would leave with its own address for ever. */
export const SECOND_LOOK: SecondLook = {
  [TABLES.tunnel]: { prerouting: [], output: [taken], postrouting: [] },
};
