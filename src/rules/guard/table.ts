/**
 * Compiles `table inet arctic_guard`, which enforces `on_failure: reject`: a packet of such a service leaves this host through
 * a tunnel device or not at all. The table depends on no engine, policy rule or other table, and it outlives the agent. Pure.
 *
 *   postrouting      sees the device that routing has chosen, and drops. This chain alone is the guarantee.
 *   forward, output  refuse a packet that no engine has claimed, so that its sender gets an error at once.
 *   prerouting       does the same for a SYN, which may have come by loopback or to a host that does not forward.
 *   check            accepts a packet that may leave unencrypted, and returns for all others. It uses the same maps as the
 *                    capture, so a narrower route of a `direct` service keeps its precedence.
 *
 * The guard goes by the addresses that a packet has after destination NAT. Decrypted packets are judged too (inner-networks.ts).
 *
 * A packet that matches a route passes only with evidence that its connection is direct. Conntrack may forget a flow or guess its
 * direction, and other programs rewrite marks, so the evidence is in carried-ends.ts, direct-answers.ts and known-clients.ts.
 * The last check needs neither a route nor evidence (protected-networks.ts).
 * An exit knows its side of the traffic from the configuration (declared-networks.ts), and drops it if it arrives unencrypted (arrivals.ts).
 */

import type { DesiredFirewall } from '../../../projections/desired/contract.ts';
import type { NftChain, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  IPPROTO_TCP,
  jumpTo,
  loadMeta,
  loadPayload,
  loadSocket,
  lookupSet,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchLocalSource,
  matchMark,
  matchOutputInterface,
  notInSet,
  rejectAsProhibited,
  rejectWithReset,
  renewInSet,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { familyOf } from '../../vocabulary/net/cidr.ts';
import { compileAccess } from '../access/chains.ts';
import { hooked, TABLES } from '../hooks.ts';
import { DEVICES } from '../shared/devices.ts';
import { finish, forFamilies, type Template } from '../shared/finish.ts';
import { noteSyn } from '../shared/openers.ts';
import {
  accept,
  arrivals,
  cameDirectly,
  dropRestoredMark,
  fromAgent,
  ifSigned,
  interfacesMap,
  marksSet,
  matchKind,
  matchLoopback,
  matchSyn,
  notToSelf,
  onlySyn,
  onlyTcp,
  pairsSet,
  sentByThisHost,
  staysOnLink,
  tunneled,
  unmark,
} from '../shared/packets.ts';
import {
  classify,
  classifyChains,
  describeClass,
  entersIpv6,
  FAMILIES,
  familiesWith,
  type Lookup,
  matchDestination,
  peekClass,
  type View,
} from '../shared/select.ts';
import { MARK, timedSet } from '../state.ts';
import { type Arrivals, compileArrivals } from './arrivals.ts';
import {
  errorToCarriedAnswerer,
  errorToDirectAnswerer,
  labelSender,
  releaseSender,
  toLabelledEnd,
  toMarkedEnd,
} from './carried-ends.ts';
import { compileDeclared, type Declared } from './declared-networks.ts';
import {
  acceptAnswers,
  directAnswerChains,
  directAnswerSets,
  noteCarriedCall,
  noteRefusedCall,
} from './direct-answers.ts';
import { checkCaptured, checkInner, compileInner, isDial, labelDial } from './inner-networks.ts';
import {
  checkClients,
  knownClientChains,
  knownClientSets,
  LASTING_CLIENT_SETS,
  noteDial,
  noteOwnClients,
  noteOwnStream,
  noteUntracked,
} from './known-clients.ts';
import {
  checkLostAddress,
  checkSentToLostAddress,
  dropOwnReply,
  labelOwnFlow,
  lostAddressChains,
  lostAddressSets,
  noteDialAddress,
  noteMasquerade,
  noteRepliedAddress,
  renewOwnAddress,
  sentToLostAddress,
} from './lost-addresses.ts';
import { compileMapping } from './mapping.ts';
import { compileProtection } from './protected-networks.ts';
import { type GuardShortcuts, guardShortcuts } from './shortcuts.ts';
import { compileStrayForwarding, type OwnForwarding } from './stray-forwarding.ts';

export const GUARD_TABLE = { family: 'inet', name: TABLES.guard } as const;

/** The set of the marks of services with `reject`. */
const REFUSED = 'refused';
/** Each of those marks with the tunnels to its exits. */
const EXITS = 'exits';
/** The TCP ports of this host that clients use directly and without conntrack. */
const UNTRACKED = 'untracked_ports';

const forbid = verdict('return');
const drop = verdict('drop');
const tcp = matchL4Protocol(IPPROTO_TCP);
const fromTunnel = matchInputInterface(DEVICES);
const ownConnection = [...sentByThisHost, ...tcp, ...matchSyn('!=')];

const intoTunnel: NftRule = {
  comment: 'into a tunnel',
  expressions: [...matchOutputInterface(DEVICES), accept],
};
const check: NftRule = { comment: 'may it leave unencrypted', expressions: [jumpTo('check')] };
const claimed: NftRule = {
  comment: 'claimed by an engine',
  expressions: [...matchMark(MARK.service, MARK.ours), accept],
};
const claimedUntranslated: NftRule = {
  comment: 'claimed by an engine, and not translated',
  expressions: [...matchCtStatus({ dnat: false }), ...claimed.expressions],
};
const toRefusal: NftRule = { comment: 'claimed by no engine', expressions: [goTo('refuse')] };
const rejection: readonly NftRule[] = [
  // A reset for a stray segment could end a connection that is allowed.
  { comment: 'invalid', expressions: [...matchCtState('invalid'), drop] },
  // It may be the operator's SSH session, which continues with the client's next packet.
  {
    comment: 'unknown connection of this host',
    expressions: [...ownConnection, ...matchCtState('new', 'untracked'), drop],
  },
  {
    comment: 'an open connection waits for its tunnel',
    expressions: [...tcp, ...matchSyn('!='), ...tunneled, drop],
  },
  // Their sockets ignore a reset without a signature.
  ...ifSigned(rejectAsProhibited()),
  { comment: 'refuse TCP', expressions: [...tcp, rejectWithReset()] },
  // The error would quote the packet, and follow the default route to that address.
  {
    comment: 'from an address that this host has lost',
    expressions: [...sentByThisHost, ...matchLocalSource('!='), drop],
  },
  { comment: 'refuse other protocols', expressions: [rejectAsProhibited()] },
];

const routeExceptions = ({ notToOtherSite }: Arrivals, one: Lookup, view: View): readonly NftRule[] => [
  {
    // Classifying overwrites the mark, which another program may still need to masquerade a packet that goes directly.
    comment: `marked and direct, ${describeClass(one)}`,
    expressions: [
      loadMeta('mark'),
      compare('!=', hostWord(0)),
      ...peekClass(one, view),
      notInSet(REFUSED),
      accept,
    ],
  },
  {
    // Two sites may have wide routes to each other. A former hub still gets packets for the branches, and must not deliver those.
    comment: `the route leads back, ${describeClass(one)}`,
    expressions: [
      ...fromTunnel,
      ...notToOtherSite(one.of, view),
      ...peekClass(one, view),
      loadMeta('iifname', 1),
      lookupSet(EXITS),
      accept,
    ],
  },
  ...(one.of.home ?? []).map((cidr) => ({
    comment: `from another service to this site, ${describeClass(one)}`,
    expressions: [...fromTunnel, ...matchDestination(cidr, view), ...peekClass(one, view), accept],
  })),
];

interface Shape {
  readonly hasInterfaces: boolean;
  readonly hasLabels: boolean;
  readonly isEntry: boolean;
  readonly isExit: boolean;
  /** Those for a packet out of a tunnel. */
  readonly accessRules: readonly NftRule[];
}

const checkRules = ({ hasInterfaces, hasLabels, isEntry, isExit }: Shape): readonly NftRule[] => [
  // First, because a firewall that restores marks from conntrack can give any packet the agent's mark.
  ...(hasLabels ? toLabelledEnd(forbid) : []),
  ...toMarkedEnd(forbid),
  { comment: 'sockets of the agent', expressions: [...fromAgent, accept] },
  acceptAnswers,
  ...(hasLabels ? [errorToDirectAnswerer([accept])] : []),
  { comment: 'other protocols', expressions: [loadMeta('l4proto'), compare('!=', '06'), jumpTo('on_link')] },
  {
    comment: 'direct connections of this host',
    expressions: [...ownConnection, ...matchCtState('established'), accept],
  },
  ...(isExit ? [checkClients] : []),
  {
    comment: 'untracked servers of this host',
    expressions: [
      ...ownConnection,
      ...matchCtState('untracked'),
      loadPayload('transport', 0, 2),
      lookupSet(UNTRACKED),
      accept,
    ],
  },
  ...(hasInterfaces ? [arrivals(goTo('decide'))] : []),
  ...(isEntry
    ? [classify, { comment: 'by service', expressions: [goTo('decide')] }]
    : [{ comment: 'no route', expressions: [accept] }]),
];

const decideRules: readonly NftRule[] = [
  { comment: 'a refused client', expressions: [loadMeta('mark'), lookupSet(REFUSED), noteRefusedCall] },
  { comment: 'reject', expressions: [loadMeta('mark'), lookupSet(REFUSED), ...unmark, forbid] },
  { comment: 'direct', expressions: [...matchKind(MARK.service), ...unmark, accept] },
  { comment: 'no route', expressions: [accept] },
];

/** With tcp_fwmark_accept the server's socket would inherit the mark, and the guard would let its answers pass as the agent's. */
const unmarkDial: NftRule = {
  comment: 'a dial to a server on this host',
  expressions: [
    ...matchLoopback('=='),
    ...tcp,
    ...matchMark(MARK.arrived, MARK.ownMask),
    ...matchSyn('=='),
    loadSocket('transparent'),
    compare('==', '00'),
    ...unmark,
  ],
};

/** An engine may get its first route of IPv6 a moment before the guard does. */
const onlyIpv4: NftRule = {
  comment: 'the guard has no rules for its family yet',
  expressions: [...matchFamily('ipv4', '!='), drop],
};

const speaksForAnother: NftRule = {
  comment: 'the TCP engine speaks for another host',
  expressions: [...tcp, ...fromAgent, ...matchLocalSource('!='), goTo('from_engine')],
};

/** These chains note how each end of a connection speaks. */
const evidenceChains = (
  { hasLabels, isEntry, isExit, accessRules }: Shape,
  { checkLate }: Arrivals,
  declared: Declared,
  shortcuts: GuardShortcuts,
  otherFamilies: readonly NftRule[],
): readonly NftChain[] => [
  {
    ...hooked('guard', 'sent'),
    rules: [
      shortcuts.sent,
      ...(isExit ? [{ comment: 'a dial to a server', expressions: [...isDial, goTo('dial')] }] : []),
      {
        comment: 'from no address of this host',
        expressions: [...matchLocalSource('!='), goTo('sent_as_another')],
      },
    ],
  },
  { name: 'sent_as_another', rules: [...checkSentToLostAddress, speaksForAnother] },
  sentToLostAddress,
  {
    name: 'dial',
    rules: [shortcuts.dial, labelDial, ...noteDialAddress, ...otherFamilies, speaksForAnother],
  },
  {
    ...hooked('guard', 'input'),
    rules: [
      ...shortcuts.input,
      ...(isExit ? noteOwnClients : []),
      ...(isEntry ? renewOwnAddress : []),
      {
        comment: 'a client of an untracked server',
        expressions: [
          ...matchCtState('untracked'),
          ...tcp,
          ...matchLoopback('!='),
          loadPayload('transport', 2, 2),
          renewInSet(UNTRACKED),
        ],
      },
      ...(isExit ? [unmarkDial] : []),
    ],
  },
  {
    name: 'from_tunnel',
    rules: [
      ...accessRules,
      ...(hasLabels ? labelSender : []),
      ...(isExit ? [noteUntracked, { comment: 'a helper may read it', expressions: [goTo('helped')] }] : []),
    ],
  },
  { name: 'from_engine', rules: [...(hasLabels ? labelSender : []), ...(isExit ? noteDial : [])] },
  {
    name: 'from_outside',
    rules: [
      ...checkLate,
      ...declared.checkArrival,
      checkCaptured,
      ...(isExit ? [...checkLostAddress, noteRepliedAddress] : []),
      cameDirectly,
      ...(hasLabels ? [...releaseSender, noteSyn] : []),
    ],
  },
  ...(isExit
    ? [...knownClientChains([...noteMasquerade, ...otherFamilies], declared), ...lostAddressChains]
    : []),
];

const verdictChains = (
  shape: Shape,
  shortcuts: GuardShortcuts,
  protection: ReturnType<typeof compileProtection>,
  strays: readonly NftRule[],
  resetUnknown: readonly NftRule[],
  access: ReturnType<typeof compileAccess>['checks'] | undefined,
): readonly NftChain[] => [
  {
    ...hooked('guard', 'prerouting'),
    rules: [
      ...shortcuts.prerouting,
      { comment: 'out of a tunnel', expressions: [...fromTunnel, goTo('from_tunnel')] },
      { comment: 'came directly', expressions: [...matchLoopback('!='), jumpTo('from_outside')] },
      onlyTcp,
      onlySyn,
      claimed,
      toRefusal,
    ],
  },
  {
    ...hooked('guard', 'forward'),
    rules: [
      shortcuts.unclaimed('ipv4'),
      intoTunnel,
      shortcuts.delivered,
      shortcuts.unclaimed('ipv6'),
      ...(access?.forward ?? []),
      dropRestoredMark,
      ...strays,
      toRefusal,
    ],
  },
  {
    ...hooked('guard', 'output'),
    rules: access
      ? [claimedUntranslated, ...FAMILIES.map(shortcuts.unclaimed), ...access.output, claimed, toRefusal]
      : [claimed, ...FAMILIES.map(shortcuts.unclaimed), toRefusal],
  },
  {
    ...hooked('guard', 'postrouting'),
    rules: [
      ...shortcuts.postrouting,
      ...protection.drop,
      ...(shape.isEntry ? labelOwnFlow : []),
      { comment: 'loopback', expressions: [...matchOutputInterface('lo'), accept] },
      ...(shape.hasLabels
        ? [
            errorToCarriedAnswerer([...matchOutputInterface(DEVICES), accept]),
            errorToDirectAnswerer([...matchOutputInterface(DEVICES), drop]),
          ]
        : []),
      { ...noteCarriedCall, expressions: [...matchOutputInterface(DEVICES), ...noteCarriedCall.expressions] },
      ...(shape.isExit ? [noteOwnStream] : []),
      intoTunnel,
      ...(shape.isEntry ? dropOwnReply : []),
      checkInner,
      check,
      { comment: 'would leave unencrypted', expressions: [drop] },
    ],
  },
  { name: 'refuse', rules: [...protection.refuse, ...resetUnknown, check, ...rejection] },
  { name: 'check', rules: checkRules(shape) },
  { name: 'on_link', rules: staysOnLink },
  { name: 'decide', rules: decideRules },
];

/** The sets that packets fill, and that the guard still needs after a boot. */
export const LASTING_SETS = [...LASTING_CLIENT_SETS, ...lostAddressSets.map(({ name }) => name)];

/**
 * Undefined if no service of this host has `reject`, no network is protected or mapped, and no access rule denies anything.
 * `hasLabels`: the kernel has conntrack labels.
 * `recordsIpv6`: this exit delivers IPv6, or still holds back the answers to such clients (reconcilers/firewall/ipv6-records.ts).
 * `shownAddresses`: those in hex with which the exits see this host's own programs.
 * `forwarding`: the saved guard lacks it, because the next boot may make this host a router.
 */
export function guardTemplate(
  desired: DesiredFirewall,
  hasLabels: boolean,
  recordsIpv6 = true,
  isBridged = false,
  shownAddresses: readonly string[] = [],
  forwarding?: OwnForwarding,
): Template | undefined {
  const { services, classes, guarded_peers: peers = [] } = desired;
  const refused = services.filter((service) => service.on_failure === 'reject');
  const isExit = desired.guarded_exit === true;
  const interfaces = services.filter((service) => service.interface_name !== null);
  const access = desired.access && compileAccess(desired, desired.access, shownAddresses);
  const mapping = compileMapping(desired);
  const sharedSets = [
    ...(access?.sets ?? []),
    ...mapping.sets,
    interfacesMap(interfaces, ({ mark }) => mark),
  ];
  if (refused.length === 0 && !isExit && !desired.protection) {
    const hooks = (['prerouting', 'forward', 'output'] as const).flatMap((hook) => {
      const rules = access?.checks[hook] ?? [];
      return rules.length > 0 ? { ...hooked('guard', hook), rules } : [];
    });
    const chains = [...(access?.chains ?? []), ...hooks, ...mapping.chains];
    return chains.length > 0 ? finish({ ...GUARD_TABLE, sets: sharedSets, chains }, hasLabels) : undefined;
  }
  const shape = {
    hasInterfaces: interfaces.length > 0,
    hasLabels,
    isEntry: services.length > 0,
    isExit,
    accessRules: access?.checks.prerouting ?? [],
  };
  const hasIpv6 = entersIpv6(desired);
  const inner = compileInner(desired.inner_networks ?? []);
  const declared = compileDeclared(desired.guarded_networks);
  const arriving = compileArrivals(desired, declared, isBridged);
  const protection = compileProtection(desired.protection, rejection);
  const uplinks =
    desired.protection?.defaults.interfaces ?? desired.inner_networks?.flatMap(({ outer }) => outer) ?? [];
  const strays = compileStrayForwarding(forwarding, uplinks, [...protection.refuse, ...rejection]);
  const declaresIpv6 = desired.guarded_networks?.clients.some((cidr) => familyOf(cidr) === 'ipv6') === true;
  const guardsIpv6 = hasIpv6 || declaresIpv6 || (isExit && recordsIpv6);
  const families = familiesWith(guardsIpv6);
  const shortcuts = guardShortcuts({
    families,
    judgesFirstPackets: access !== undefined,
    calling: shape.isEntry ? familiesWith(hasIpv6) : [],
    recorded: isExit ? families : [],
    notWithinInner: inner.notWithin,
    notForwardedPort: arriving.notForwardedPort,
    notFromOtherExit: declared.passesArrival,
    toInner: inner.sets.length > 0 ? goTo('inner') : accept,
  });
  const frame = {
    ...GUARD_TABLE,
    sets: [
      marksSet(
        REFUSED,
        refused.map(({ mark }) => mark),
      ),
      pairsSet(
        EXITS,
        peers.flatMap(({ mark, exit_of }) => exit_of.map((service) => [service, mark] as const)),
      ),
      ...directAnswerSets,
      ...inner.sets,
      ...arriving.sets,
      ...declared.sets,
      ...protection.sets,
      ...strays.sets,
      ...lostAddressSets,
      timedSet(UNTRACKED, undefined, ['inet_service']),
      ...sharedSets,
      ...(isExit ? knownClientSets(peers.filter((peer) => peer.is_entry).map(({ mark }) => mark)) : []),
    ],
    chains: [
      ...forFamilies(
        [
          ...evidenceChains(shape, arriving, declared, shortcuts, guardsIpv6 ? [] : [onlyIpv4]),
          ...arriving.chains,
          ...verdictChains(
            shape,
            shortcuts,
            protection,
            strays.check,
            isExit ? declared.resetUnknown : [],
            access?.checks,
          ),
          ...inner.chains,
        ],
        guardsIpv6,
      ),
      ...forFamilies(
        [
          ...directAnswerChains(shape.isEntry),
          ...classifyChains(classes, notToSelf, (one, view) => routeExceptions(arriving, one, view)),
        ],
        hasIpv6,
      ),
      ...(access?.chains ?? []),
      ...mapping.chains,
      ...protection.chains,
      strays.chain,
    ],
  };
  return finish(frame, hasLabels);
}
