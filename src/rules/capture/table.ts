import type { DesiredFirewall } from '../../../projections/desired/contract.ts';
import type { NftChain, NftQueueKind, NftRule } from '../../kernel/contract.ts';
import {
  bitwise,
  compare,
  goTo,
  hostWord,
  IPPROTO_TCP,
  jumpTo,
  loadCt,
  loadImmediate,
  loadMeta,
  loadSocket,
  lookupMap,
  matchCtLabel,
  matchCtStatus,
  matchL4Protocol,
  matchLocalDestination,
  matchMark,
  setCtLabel,
  setMark,
  storeCtMark,
  storeMeta,
  tproxyTo,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { OwnForwarding } from '../guard/stray-forwarding.ts';
import { guardTemplate } from '../guard/table.ts';
import { hooked, TABLES } from '../hooks.ts';
import { finish, forFamilies, type Template } from '../shared/finish.ts';
import { noteSyn } from '../shared/openers.ts';
import {
  accept,
  arrivals,
  carried,
  dropRestoredMark,
  dropReturned,
  INTERFACES,
  ifResting,
  interfacesMap,
  isOriginal,
  isReply,
  matchClaimed,
  matchCtKind,
  matchKind,
  matchLoopback,
  matchSyn,
  notDelivered,
  notOurs,
  notToSelf,
  onlyTcp,
  peekInterface,
  redirected,
  restingSet,
  taken,
  tunneled,
  unmark,
} from '../shared/packets.ts';
import {
  byFamily,
  describeClass,
  entersIpv6,
  type Lookup,
  peekClass,
  selectChains,
  type View,
} from '../shared/select.ts';
import { outOfTunnel } from '../shared/shortcuts.ts';
import type { SecondLook } from '../shared/table-frame.ts';
import type { Steering } from '../shared/unrouted.ts';
import { LABEL, MARK } from '../state.ts';
import {
  admit,
  compileAdmission,
  cookieRules,
  forgetCaptureRules,
  restoreServiceRules,
} from './admission.ts';
import { compileClearCounts, countRefused } from './clear-counts.ts';
import { acceptCopy, compileForwarded, noteCopy, routeToTunnel } from './forwarded.ts';
import {
  dropAnsweredSyn,
  dropStaleAttempt,
  lateAnswerChains,
  lateAnswerSets,
  noteRepeatedSyn,
} from './late-answers.ts';
import { agentChains, outputChain } from './output.ts';
import { arrivingShortcuts, filteredShortcuts } from './shortcuts.ts';
import { compileSpill, ifHelped, ifSignedSyn, noteSpill, spillHelped, spillRules } from './spill.ts';
import { earlyAnswersChain, stampSyn } from './stamp.ts';

/**
 * Compiles what is desired into `table inet arctic`. Pure.
 *
 * A packet's way (marks are `projections/desired` MARK; the kind is in bits 20 to 23, the service below):
 *
 *   prerouting  a packet of an open connection of our sockets -> divert mark; a SYN that an arrival interface or a route
 *               claims -> service mark, and to the TCP engine. The `ip rule` on both kinds delivers to the local stack.
 *   input       service mark -> own mark: the engine's accepted socket inherits it (tcp_fwmark_accept), so that its replies
 *               are neither captured nor looked up in the local-delivery table, and still name the service. What came in by
 *               the interface of a service gets the arrived mark, for the `ip rule` that has its replies leave by it. Others'
 *               marks end here. Last of all, a captured SYN waits for its destination (admission.ts).
 *   forward     with `--forward-rules apply`, a client's SYN waits here instead, and reaches input over `lo` (forwarded.ts).
 *   output      a SYN of the host's own that a route claims -> service mark -> rerouted to `lo`, where prerouting meets it.
 *               Its conntrack entry keeps the mark for the packets that follow. A transparent exit's own connections to servers
 *               on its host keep the divert mark there, so that the answers find the engine's socket.
 *   postrouting counts the packets that pass unencrypted (clear-counts.ts).
 *
 * Each hook decides behind the chains of other programs, from sockets, routes and labels (state.ts). A mark is only the result.
 *
 * Never captured: what is addressed to this host, whatever interface it came in on, and what this host answers (SSH and the
 * API stay reachable under a route for 0.0.0.0/0); what it sends elsewhere by destination NAT, as to the pods of a Kubernetes service;
 * what carries the own mark; and connections that were there before their route. Only a SYN opens. In output nothing but conntrack
 * can tell a later packet of a captured connection from a reply of a server on this host; a host that does not track its output
 * (notrack) has its own connections left alone.
 */
export const TABLE = { family: 'inet', name: TABLES.capture } as const;

export interface RulesetOptions {
  /** Port of the engine's transparent listener. */
  readonly listenPort: number;
  /** How captured SYNs reach the queue with the number `listenPort`; undefined where they cannot. */
  readonly queue?: NftQueueKind | undefined;
  /** Claim the owner flag, so that a foreign `flush ruleset` passes the table by and a dead agent leaves none. */
  readonly owned: boolean;
  /** The kernel lets an owned table outlive its owner, which the guard has to. Without it the guard has no owner. Default false. */
  readonly persists?: boolean;
  /** The kernel has conntrack labels. Default true. */
  readonly labels?: boolean;
  /** The guard of an exit needs its rules for IPv6. Default true. */
  readonly recordsIpv6?: boolean;
  /** IPv6 is switched off on loopback, by which captured connections are delivered. Default false. */
  readonly ipv4Only?: boolean;
  /** Bridged packets pass the hooks of IP here. Default false. */
  readonly bridged?: boolean;
  /** Accepted connections of others took over no marks before we had the kernel do so. Default false. */
  readonly othersUnmarked?: boolean;
  /** Accepted connections take over no marks, and the agent cannot change that (stamp.ts). Default false. */
  readonly stampsSyns?: boolean;
  /** The addresses in hex with which the exits see this host's own programs. Only the access rules need them. */
  readonly shownAddresses?: readonly string[] | undefined;
  /** Absent on a host that forwards by itself, or for a service with `direct`. */
  readonly forwarding?: OwnForwarding | undefined;
}

/** The tables of a desired state; none when this host has nothing to classify. */
export function rulesetTemplates(desired: DesiredFirewall, options: RulesetOptions): readonly Template[] {
  const { labels = true, recordsIpv6, bridged, shownAddresses, forwarding } = options;
  const guard = guardTemplate(desired, labels, recordsIpv6, bridged, shownAddresses, forwarding);
  const ownership = options.owned && options.persists === true ? { owned: true, persist: true } : {};
  return [
    ...(isCapturing(desired) ? [captureTemplate(desired, options)] : []),
    ...(guard ? [(steering: Steering) => ({ ...guard(steering), ...ownership })] : []),
  ];
}

function captureTemplate(desired: DesiredFirewall, options: RulesetOptions): Template {
  const { classes, services } = desired;
  const interfaces = services.filter((service) => service.interface_name !== null);
  const resting = services.filter((service) => service.rests === true);
  const [hasInterfaces, hasResting] = [interfaces.length > 0, resting.length > 0];
  const hasGuard = services.some(({ on_failure }) => on_failure === 'reject');
  const admission = compileAdmission(options.queue, options.listenPort);
  const direct = services.filter(({ on_failure }) => on_failure === 'direct');
  const bypass = direct.some(({ rests }) => rests) ? 'now' : direct.length > 0 ? 'possible' : 'never';
  const counts = compileClearCounts(classes, hasInterfaces, bypass);
  const { labels = true, queue, listenPort } = options;
  const applies = desired.applies_forward_rules === true;
  const spill = compileSpill(
    marksOf(services.filter((service) => service.tunnels_signed)),
    desired.signed_sources ?? [],
    hasGuard ? countRefused.signed : [],
  );
  const [toSocketMark, stamp] = [inputRules(hasInterfaces), options.stampsSyns ? [stampSyn] : []];
  const forwarded = applies
    ? compileForwarded({
        services,
        queue,
        listenPort,
        toSocketMark,
        stamp,
        spilled: desired.access ? ifHelped(...matchKind(MARK.tunnel), accept) : [],
      })
    : undefined;
  const sets = [
    ...spill.sets,
    ...(forwarded?.sets ?? []),
    interfacesMap(interfaces, ({ mark }) => mark),
    ...admission.sets,
    ...lateAnswerSets,
    ...counts.sets,
    restingSet(marksOf(resting)),
  ];
  const chains = [
    preroutingChain(options, { hasInterfaces, hasResting, hasGuard }),
    ...openChains([toEngine], options.listenPort),
    {
      name: 'claimed',
      rules: [
        ...(desired.access ? spillHelped : []),
        ...(applies ? [...checkAttempt, ...routeToTunnel] : [...spillRules, toEngine]),
      ],
    },
    ...spill.chains,
    ...(forwarded?.chains ?? []),
    loopedChain,
    passedChain(labels),
    { ...hooked('capture', 'input'), rules: inputRules(hasInterfaces) },
    outputChain(options.ipv4Only === true, desired.transparent_exit, applies ? noteCopy : []),
    ...agentChains(hasGuard ? countRefused.sent : []),
    ...admission.chains,
    ...lateAnswerChains,
    ...filteredChains(hasInterfaces, options, applies),
    ...(options.stampsSyns ? [earlyAnswersChain] : []),
    ...selectChains(classes, notToSelf, hasResting ? pastResting : undefined),
    applyChain(options.listenPort),
    ...counts.chains,
    ...(options.bridged === true ? [outOfBridge(options.listenPort), undeliveredChain] : []),
  ];
  return finish(
    {
      ...TABLE,
      ...(options.owned ? { owned: true } : {}),
      sets,
      chains: forFamilies(chains, entersIpv6(desired)),
    },
    labels,
  );
}

/** Whether this host has the table. */
export const isCapturing = (desired: Omit<DesiredFirewall, 'classes'>): boolean =>
  desired.guard_only !== true && (desired.services.length > 0 || desired.transparent_exit);

const marksOf = (services: DesiredFirewall['services']): readonly number[] =>
  services.map(({ mark }) => mark);

const loopback: NftRule = { comment: 'loopback', expressions: [...matchLoopback('=='), accept] };
const toEngine: NftRule = { comment: 'claimed', expressions: [...matchClaimed, goTo('apply')] };
/** The start of prerouting. Only a SYN passes it. */
export const toOpenChains: readonly NftRule[] = [
  onlyTcp,
  { comment: 'packets of open connections', expressions: [...matchSyn('!='), goTo('open')] },
];

/**
 * With `listenPort` the packet also gets its socket, and Linux forwards no such packet. While another program has deleted the
 * `ip rule`, it would otherwise go to the server unencrypted, and the server or the guard would reset the connection.
 */
const divert = (listenPort?: number) => [
  ...setMark(MARK.divert),
  ...(listenPort === undefined ? [] : tproxyTo(listenPort)),
  accept,
];

/** `unowned` are the rules for a packet that has no socket. */
export const openChains = (unowned: readonly NftRule[], listenPort?: number): readonly NftChain[] => [
  {
    name: 'open',
    rules: [
      { comment: 'the tunnel carries it', expressions: [...tunneled, accept] },
      {
        comment: 'transparent sockets',
        expressions: [loadSocket('transparent'), compare('==', '01'), jumpTo('ours')],
      },
      {
        // Input restores the address that the relay has dialed, and only that address finds the socket.
        comment: 'replies to a transparent dial that destination NAT has redirected',
        expressions: [
          ...isReply,
          ...matchCtLabel(LABEL.opener),
          ...matchCtStatus({ dnat: true }),
          ...divert(),
        ],
      },
      ...cookieRules,
      ...unowned,
    ],
  },
  {
    name: 'ours',
    rules: [
      // The socket is that of a connection before it from the same port, and only waits (TIME_WAIT).
      {
        comment: 'went directly',
        expressions: [...matchCtLabel(LABEL.direct), ...matchCtLabel(LABEL.carried, false), accept],
      },
      { comment: 'went directly after a capture', expressions: [...matchCtKind(MARK.passed), accept] },
      {
        comment: 'established flows of our sockets',
        expressions: [loadSocket('wildcard'), compare('==', '00'), ...divert(listenPort)],
      },
      loopback,
      { comment: 'addressed to this host', expressions: [...matchLocalDestination(), accept] },
      {
        // The listener is found for any packet to its port number, also for those of connections that go directly.
        comment: 'only the listener',
        expressions: [loadSocket('wildcard'), compare('==', '01'), verdict('return')],
      },
      // These have no full socket, so neither test of `wildcard` matches them.
      { comment: 'opening and closing flows of our sockets', expressions: divert(listenPort) },
    ],
  },
];

const preroutingChain = (
  options: RulesetOptions,
  { hasInterfaces, hasResting, hasGuard }: Record<'hasInterfaces' | 'hasResting' | 'hasGuard', boolean>,
): NftChain => ({
  ...hooked('capture', 'prerouting'),
  rules: [
    ...arrivingShortcuts(divert(options.listenPort)),
    ...(hasGuard ? countRefused.arriving : []),
    ...toOpenChains,
    { comment: 'loopback', expressions: [...matchLoopback('=='), goTo('looped')] },
    { comment: 'out of a tunnel', expressions: [...outOfTunnel, accept] },
    noteSyn,
    ...forgetCaptureRules,
    dropRestoredMark,
    ...notDelivered(options.ipv4Only === true),
    ...ifSignedSyn,
    redirected,
    { comment: 'the tunnel carries it', expressions: [...tunneled, accept] },
    ...(hasInterfaces && hasResting ? [ifResting('by interface', peekInterface, goTo('passed'))] : []),
    ...(hasInterfaces ? [arrivals(goTo('claimed'))] : []),
    ...byFamily,
    { comment: 'claimed', expressions: [...matchClaimed, goTo('claimed')] },
  ],
});

/** A SYN of this host. Input finds its service again. */
const loopedChain: NftChain = {
  name: 'looped',
  rules: [
    toEngine,
    {
      comment: 'claimed in output',
      expressions: [...carried, ...setMark(MARK.service | MARK.sent), goTo('apply')],
    },
  ],
};

/** A SYN that has our mark was claimed before its service came to rest, and is under way. */
const pastResting = (one: Lookup, view: View): readonly NftRule[] => [
  ifResting(describeClass(one), [...notOurs, ...peekClass(one, view)], goTo('passed')),
];

/** So that the packets behind this SYN go directly too. The connection's mark stays another program's unless it was captured before. */
const passedChain = (hasLabels: boolean): NftChain => ({
  name: 'passed',
  rules: [
    { comment: 'in a label', expressions: setCtLabel(LABEL.direct) },
    {
      comment: 'in the mark',
      expressions: [
        ...(hasLabels ? carried : []),
        loadCt('mark'),
        compare('==', hostWord(0)),
        loadImmediate(hostWord(MARK.passed)),
        storeCtMark(),
      ],
    },
    { comment: 'directly', expressions: [accept] },
  ],
});

const INPUT_RULE: NftRule = {
  comment: 'the accepted socket is ours and keeps the service',
  expressions: [
    ...matchL4Protocol(IPPROTO_TCP),
    ...matchClaimed,
    loadMeta('mark'),
    bitwise(hostWord(~MARK.kindMask >>> 0), hostWord(MARK.own)),
    storeMeta('mark'),
  ],
};

/**
 * With tcp_fwmark_accept every accepted connection of the host takes over the mark of its first packet. Where others mark what
 * comes from a network to lead it elsewhere, or to give it to a transparent proxy of theirs, the answers would be led there too.
 */
const unmarkOthers: NftRule = {
  comment: 'their accepted connections take over no mark',
  expressions: [...notOurs, ...setMark(0)],
};

const checkAttempt: readonly NftRule[] = [
  dropReturned(...matchLoopback('!=')),
  dropStaleAttempt,
  dropAnsweredSyn,
];

const applyChain = (listenPort: number): NftChain => ({
  name: 'apply',
  rules: [
    ...checkAttempt,
    { comment: 'a repeated SYN', expressions: [...matchLoopback('!='), ...noteRepeatedSyn] },
    { comment: 'carried', expressions: setCtLabel(LABEL.carried) },
    {
      comment: 'to the TCP engine',
      expressions: [...matchL4Protocol(IPPROTO_TCP), ...tproxyTo(listenPort), accept],
    },
    // Without this the mark would route the packet to a stack that has no socket for it.
    { comment: 'no listener: let it go directly', expressions: [...unmark, accept] },
  ],
});

/**
 * What comes by a bridge is seen in prerouting while it is in there. When it leaves, the kernel forgets the socket it was given
 * to, and has it pass by everything behind a hook of its own (ip_sabotage_in): so it is given to the engine again before that.
 */
const outOfBridge = (listenPort: number): NftChain => ({
  ...hooked('capture', 'out_of_bridge'),
  rules: [
    {
      comment: 'captured in a bridge',
      expressions: [
        ...matchKind(MARK.service),
        ...matchL4Protocol(IPPROTO_TCP),
        ...tproxyTo(listenPort),
        accept,
      ],
    },
  ],
});

/** A packet that has left a bridge has no socket to keep it from being forwarded (`divert`). */
const undeliveredChain: NftChain = {
  ...hooked('capture', 'undelivered'),
  rules: [
    { comment: 'meant for a socket of ours', expressions: [...matchKind(MARK.divert), verdict('drop')] },
  ],
};

export const SECOND_LOOK: SecondLook = {
  [TABLES.capture]: {
    prerouting: [
      toEngine,
      { comment: 'a flow of our sockets', expressions: [...matchKind(MARK.divert), accept] },
    ],
    input: [],
    output: [taken],
  },
  [TABLES.guard]: { postrouting: [], map_in: [], map_out: [] },
};

const ARRIVED_RULE: NftRule = {
  comment: 'clients on the interface of a service',
  expressions: [
    ...matchKind(MARK.own),
    loadMeta('iifname'),
    lookupMap(INTERFACES),
    bitwise(hostWord(0xffff_ffff), hostWord((MARK.service ^ MARK.arrived) >>> 0)),
    storeMeta('mark'),
  ],
};

const inputRules = (hasInterfaces: boolean): readonly NftRule[] => [
  INPUT_RULE,
  ...(hasInterfaces ? [ARRIVED_RULE] : []),
];

/**
 * The engine finds the service by the number in the mark, which the host's input filters may have changed. The chain follows the
 * one that strikes out a probe (tunnel/drop-probes.ts), because a SYN that waits is not dropped.
 */
const filteredChains = (
  hasInterfaces: boolean,
  { othersUnmarked, stampsSyns }: RulesetOptions,
  applies: boolean,
): readonly NftChain[] => [
  {
    ...hooked('capture', 'filtered'),
    rules: [
      ...filteredShortcuts,
      onlyTcp,
      // The kernel repeats a queued SYN from here, or from an earlier chain if one was added meanwhile.
      { comment: 'refused by the engine', expressions: [...matchMark(MARK.refused), ...admit] },
      noteSpill,
      ...(applies ? [acceptCopy] : []),
      ...restoreServiceRules,
      {
        comment: 'captured',
        expressions: [...matchSyn('=='), loadSocket('transparent'), compare('==', '01'), jumpTo('renumber')],
      },
      {
        comment: 'captured by its label',
        expressions: [
          ...matchMark(MARK.arrived, (MARK.ownMask | MARK.numberMask) >>> 0),
          ...carried,
          ...isOriginal,
          jumpTo('renumber'),
        ],
      },
      ...inputRules(hasInterfaces),
      ...(othersUnmarked ? [unmarkOthers] : []),
      ...(stampsSyns ? [stampSyn] : []),
      { comment: 'a new connection', expressions: admit },
    ],
  },
  { name: 'renumber', rules: [...(hasInterfaces ? [arrivals(verdict('return'))] : []), ...byFamily] },
];
