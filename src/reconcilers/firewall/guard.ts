/**
 * Compiles `table inet arctic_guard`, which enforces `on_failure: reject`: a packet of such a service leaves this host through
 * a tunnel device or not at all. The table depends on no engine, policy rule or other table, and it outlives the agent. Pure.
 *
 *   postrouting      sees the device that routing has chosen, and drops. This chain alone is the guarantee.
 *   forward, output  refuse a packet that no engine has claimed, so that its sender gets an error at once.
 *   prerouting       does the same for a SYN, which may have come by loopback or to a host that does not forward.
 *   check            accepts a packet that may leave unencrypted, and returns for all others. It uses the same maps as the
 *                    capture, so a narrower route of a `direct` service keeps its precedence.
 */
import { MARK } from '../../../projections/desired/contract.ts';
import type { NftChain, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  IPPROTO_TCP,
  jumpTo,
  loadCt,
  loadImmediate,
  loadMeta,
  lookupSet,
  matchCtState,
  matchCtStatus,
  matchInputInterface,
  matchL4Protocol,
  matchLocalSource,
  matchMark,
  matchOutputInterface,
  notInSet,
  rejectAsProhibited,
  rejectWithReset,
  storeCtMark,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { DEVICES } from '../iptun/desired.ts';
import { BEHIND_FILTERS, base } from './hooks.ts';
import {
  accept,
  arrivals,
  cameDirectly,
  ifSigned,
  isReply,
  matchCtKind,
  matchKind,
  matchSyn,
  notToSelf,
  onlySyn,
  onlyTcp,
  staysOnLink,
  unmark,
} from './packets.ts';
import { byFamily, type ClassHead, describeClass, matchClass, selectChains } from './select.ts';

export const GUARD_TABLE = { family: 'inet', name: 'arctic_guard' } as const;

/** The set of the marks of services with `reject`. */
export const REFUSED = 'refused';
/** Behind the capture chains and their second look. */
const BEHIND_CAPTURE = BEHIND_FILTERS + 2;
/** NF_IP_PRI_RAW: before other tables change the mark or the source address. */
const BEFORE_MANGLE = -300;
/** The first register behind a key of two IPv6 addresses. */
const BEHIND_KEY = 8;

const forbid = verdict('return');
const drop = verdict('drop');
const tcp = matchL4Protocol(IPPROTO_TCP);
const sentByThisHost = [loadMeta('iif'), compare('==', hostWord(0))];

const check: NftRule = { comment: 'may it leave unencrypted', expressions: [jumpTo('check')] };
const refuseUnclaimed: readonly NftRule[] = [
  { comment: 'claimed by an engine', expressions: [...matchMark(MARK.service, MARK.ours), accept] },
  check,
  // A reset for a stray segment could end a connection that is allowed.
  { comment: 'invalid', expressions: [...matchCtState('invalid'), drop] },
  // Their sockets ignore a reset without a signature.
  ...ifSigned(rejectAsProhibited()),
  { comment: 'refuse TCP', expressions: [...tcp, rejectWithReset()] },
  { comment: 'refuse other protocols', expressions: [rejectAsProhibited()] },
];

/** The server of a transparent service answers to the client's address, also after the exit's agent has died. */
const noteTransparentDial: NftRule = {
  comment: 'dialed with the address of a client',
  expressions: [
    ...matchKind(MARK.own),
    ...tcp,
    ...matchSyn('=='),
    ...matchLocalSource('!='),
    loadCt('mark'),
    compare('==', hostWord(0)),
    loadImmediate(hostWord(MARK.dialed)),
    storeCtMark(),
  ],
};

/** Conntrack holds the agent's mark for a captured connection (admission.ts), and other firewalls copy it to the client's packets. */
const dropRestoredMark: NftRule = {
  comment: 'a forwarded packet is not from the agent',
  expressions: [...matchMark(MARK.arrived, MARK.ownMask), ...unmark],
};

/** Classifying overwrites the mark, which another program may still need to masquerade a packet that goes directly. */
const keepForeignMark = (one: ClassHead): readonly NftRule[] => [
  {
    comment: `marked and direct, ${describeClass(one)}`,
    expressions: [
      loadMeta('mark'),
      compare('!=', hostWord(0)),
      loadMeta('mark', BEHIND_KEY),
      ...matchClass(one),
      ...notToSelf,
      // The map's value passes through the mark, because `nft list` crashes on a direct lookup of it.
      storeMeta('mark'),
      loadMeta('mark'),
      notInSet(REFUSED),
      storeMeta('mark', BEHIND_KEY),
      accept,
    ],
  },
];

const checkRules = (hasInterfaces: boolean): readonly NftRule[] => [
  { comment: 'sockets of the agent', expressions: [...matchMark(MARK.arrived, MARK.ownMask), accept] },
  { comment: 'answers', expressions: [...isReply, goTo('answers')] },
  { comment: 'out of a tunnel', expressions: [...matchInputInterface(DEVICES), accept] },
  { comment: 'sent elsewhere by this host', expressions: [...matchCtStatus({ dnat: true }), accept] },
  {
    comment: 'open connections of this host',
    expressions: [...sentByThisHost, ...tcp, ...matchSyn('!='), jumpTo('own')],
  },
  { comment: 'other protocols', expressions: [loadMeta('l4proto'), compare('!=', '06'), jumpTo('on_link')] },
  ...(hasInterfaces ? [arrivals(goTo('decide'))] : []),
  ...byFamily,
  { comment: 'by service', expressions: [goTo('decide')] },
];

/** At an exit, the answers of a carried connection return through the agent only. */
const answerRules: readonly NftRule[] = [
  { comment: 'to a tunnel', expressions: [...matchCtKind(MARK.tunnel), forbid] },
  { comment: 'to a transparent dial', expressions: [...matchCtKind(MARK.dialed), forbid] },
  {
    comment: 'to a transparent dial of this host',
    expressions: [...matchCtKind(MARK.divert | MARK.sent), forbid],
  },
  { comment: 'to a connection that came directly', expressions: [accept] },
];

/** Conntrack guesses the direction of a connection older than itself, and that may be the operator's SSH session. */
const ownRules: readonly NftRule[] = [
  { comment: 'captured', expressions: [...matchCtKind(MARK.service | MARK.sent), verdict('return')] },
  { comment: 'never captured', expressions: [accept] },
];

const decideRules: readonly NftRule[] = [
  { comment: 'reject', expressions: [loadMeta('mark'), lookupSet(REFUSED), ...unmark, forbid] },
  { comment: 'direct', expressions: [...matchKind(MARK.service), ...unmark, accept] },
  { comment: 'no route', expressions: [accept] },
];

export const guardChains = (classes: readonly ClassHead[], hasInterfaces: boolean): readonly NftChain[] => [
  {
    name: 'prerouting',
    base: base('filter', 'prerouting', BEHIND_CAPTURE),
    rules: [
      { comment: 'out of a tunnel', expressions: [...matchInputInterface(DEVICES), accept] },
      cameDirectly,
      onlyTcp,
      onlySyn,
      ...refuseUnclaimed,
    ],
  },
  {
    name: 'forward',
    base: base('filter', 'forward', BEHIND_CAPTURE),
    rules: [dropRestoredMark, ...refuseUnclaimed],
  },
  {
    name: 'output',
    base: base('filter', 'output', BEHIND_CAPTURE),
    rules: [noteTransparentDial, ...refuseUnclaimed],
  },
  {
    name: 'postrouting',
    base: base('filter', 'postrouting', BEFORE_MANGLE),
    rules: [
      { comment: 'loopback', expressions: [...matchOutputInterface('lo'), accept] },
      { comment: 'into a tunnel', expressions: [...matchOutputInterface(DEVICES), accept] },
      check,
      { comment: 'would leave unencrypted', expressions: [drop] },
    ],
  },
  { name: 'check', rules: checkRules(hasInterfaces) },
  { name: 'answers', rules: answerRules },
  { name: 'own', rules: ownRules },
  { name: 'on_link', rules: staysOnLink },
  { name: 'decide', rules: decideRules },
  ...selectChains(classes, notToSelf, keepForeignMark),
];
