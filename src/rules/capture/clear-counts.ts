/**
 * Counts the packets of each service that pass this host unencrypted. Pure.
 *
 * The rules look at a packet after routing, as the guard does, and find its service in the same maps. They rely on no mark, so
 * the cause does not matter. They change no packet. src/outcomes reads the counts.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftTable } from '../../kernel/contract.ts';
import {
  bitwise,
  compare,
  goTo,
  hostWord,
  IPPROTO_TCP,
  jumpTo,
  loadAddressType,
  loadMeta,
  loadPayload,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchOutputInterface,
  portBytes,
  setCtLabel,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { Outcome } from '../../vocabulary/deviation.ts';
import { isDial } from '../guard/inner-networks.ts';
import { hooked } from '../hooks.ts';
import { DEVICES } from '../shared/devices.ts';
import { MIN_CLIENT_PORT } from '../shared/flow-keys.ts';
import { unprovenAnswer } from '../shared/openers.ts';
import {
  accept,
  fromAgent,
  fromAgentSocket,
  ifResting,
  ifSigned,
  isEstablished,
  isOriginal,
  isRedirected,
  isReply,
  isTrial,
  loadTcpFlags,
  matchCtKind,
  matchIntoTunnel,
  matchSyn,
  onLinkOnly,
  peekInterface,
  sentByThisHost,
  tunneled,
} from '../shared/packets.ts';
import {
  type ClassHead,
  describeClass,
  FAMILIES,
  HEADERS,
  ICMP,
  lookupsOf,
  matchDestination,
  peekClass,
  type View,
} from '../shared/select.ts';
import { tally, tallyMap } from '../shared/tally.ts';
import { skipUnrouted } from '../shared/unrouted.ts';
import { LABEL, MARK } from '../state.ts';
import { endWait } from './late-answers.ts';
import { deliveredShortcut, notRefusedShortcut } from './shortcuts.ts';

/** One chain each. Its place in this list stands in the key, above the service's number. */
export const COUNTS = [
  { chain: 'left', outcome: 'unencrypted', view: 'packet' },
  { chain: 'was_answered', outcome: 'unencrypted', view: 'answer' },
  { chain: 'older', outcome: 'lingering', view: 'packet' },
  { chain: 'exempt', outcome: 'exempt', view: 'packet' },
  { chain: 'answered', outcome: 'far_side', view: 'packet' },
  { chain: 'was_asked', outcome: 'far_side', view: 'answer' },
  { chain: 'refused', outcome: 'dropped', view: 'packet' },
] as const satisfies readonly { chain: string; outcome: Outcome; view: View }[];
export const COUNT_SHIFT = 16;

/** The key is that number and the protocol. */
export const clearMap = (family: IpFamily) => tallyMap('clear', family, ['mark', 'inet_proto']);

const RTN_UNICAST = 1;
const PORT_UNREACHABLE = { ipv4: '0303', ipv6: '0104' } as const;

const tcp = matchL4Protocol(IPPROTO_TCP);
const count = (chain: (typeof COUNTS)[number]['chain']): NftExpression => goTo(`count_${chain}`);

function countChains(classes: readonly ClassHead[], hasInterfaces: boolean): readonly NftChain[] {
  return COUNTS.map(({ chain, view }, place) => {
    const rule = (comment: string, family: IpFamily, peek: readonly NftExpression[]): NftRule => ({
      comment,
      expressions: [
        ...matchFamily(family),
        ...peek,
        bitwise(hostWord(MARK.numberMask), hostWord(place << COUNT_SHIFT)),
        loadAddressType('destination', 1),
        compare('==', hostWord(RTN_UNICAST), 1),
        loadMeta('l4proto', 1),
        ...tally(clearMap(family).name, family, 2),
        // The capture goes on after that count.
        chain === 'refused' ? verdict('return') : accept,
      ],
    });
    return {
      name: `count_${chain}`,
      rules: [
        ...(hasInterfaces && view === 'packet' ? FAMILIES : []).map((family) =>
          rule(`on the interface of a service, ${family}`, family, peekInterface),
        ),
        ...lookupsOf(classes).map((one) => rule(describeClass(one), one.of.family, peekClass(one, view))),
      ],
    };
  });
}

/**
 * Beside its router the entry does not see a question of the far site. It takes the answer for a question, and the far host
 * refuses that one, because it comes from the exit's address.
 */
const misledAnswer = (family: IpFamily): NftRule => {
  const quoted = 8 + HEADERS[family].size;
  return {
    comment: `an answer was taken for a question, ${family}`,
    expressions: [
      ...matchL4Protocol(ICMP[family].protocol),
      loadPayload('transport', 0, 2),
      compare('==', PORT_UNREACHABLE[family]),
      ...matchCtStatus({ answered: false }),
      loadPayload('transport', quoted, 2),
      compare('<', portBytes(MIN_CLIENT_PORT)),
      loadPayload('transport', quoted + 2, 2),
      compare('>=', portBytes(MIN_CLIENT_PORT)),
      count('was_asked'),
    ],
  };
};

/** Whether a service may be bypassed, and whether its TCP is now. */
export type Bypass = 'never' | 'possible' | 'now';

const DIALED = 'leaving_dial';

/** A hub dials the server itself while the next service is bypassed (desired-state/hub.ts). The label outlasts that bypass. */
const dialChain = (classes: readonly ClassHead[]): NftChain => ({
  name: DIALED,
  rules: lookupsOf(classes).flatMap((one) => [
    ...[...(one.of.kept ?? []), ...(one.of.home ?? [])].map((cidr) => ({
      comment: `covers this site, ${describeClass(one)}`,
      expressions: [...matchDestination(cidr, 'packet'), ...peekClass(one, 'packet'), verdict('return')],
    })),
    ifResting(describeClass(one), peekClass(one, 'packet'), ...setCtLabel(LABEL.bypassed)),
  ]),
});

const passedOn = (bypass: Bypass): readonly NftRule[] => [
  ...(bypass === 'never'
    ? []
    : [
        {
          comment: 'a trial ends in a queue',
          expressions: [...matchInputInterface(DEVICES), ...isTrial, accept],
        },
      ]),
  ...(bypass === 'now'
    ? [{ comment: 'a new dial', expressions: [...isDial, ...matchSyn('=='), jumpTo(DIALED)] }]
    : []),
  ...(bypass === 'never'
    ? []
    : [
        {
          comment: 'a hub has sent it past a service',
          expressions: [...matchCtLabel(LABEL.bypassed), ...isOriginal, count('older')],
        },
      ]),
];

const sortChains = (bypass: Bypass): readonly NftChain[] => [
  {
    ...hooked('capture', 'leaving'),
    rules: [
      skipUnrouted(isEstablished),
      { comment: 'into a tunnel', expressions: [...matchOutputInterface(DEVICES), accept] },
      ...passedOn(bypass),
      deliveredShortcut,
      endWait,
      { comment: 'sockets of the agent', expressions: [...fromAgent, accept] },
      { comment: 'sent by this host', expressions: [...sentByThisHost, jumpTo('leaving_own')] },
      {
        comment: 'out of a tunnel',
        expressions: [...matchInputInterface(DEVICES), jumpTo('leaving_tunnel')],
      },
      { comment: 'an answer', expressions: [...isReply, goTo('leaving_answer')] },
      {
        comment: 'sent elsewhere by this host',
        expressions: [...isRedirected, count('exempt')],
      },
      {
        comment: 'an answer by its ports',
        expressions: [...matchCtLabel(LABEL.unseenAnswer), count('answered')],
      },
      { comment: 'TCP', expressions: [...tcp, jumpTo('leaving_tcp')] },
      ...onLinkOnly,
      {
        comment: 'its answers may come directly now',
        expressions: [...matchCtLabel(LABEL.carried), ...setCtLabel(LABEL.direct)],
      },
      { comment: 'on a route', expressions: [jumpTo('count_left')] },
      {
        // This host's own address may lie in the remote network, as behind the head office's router.
        comment: 'from a routed network',
        expressions: [
          ...matchCtState('new'),
          loadMeta('iif'),
          compare('!=', hostWord(0)),
          count('was_asked'),
        ],
      },
    ],
  },
  {
    name: 'leaving_own',
    rules: [
      { comment: 'loopback', expressions: [...matchOutputInterface('lo'), accept] },
      { comment: 'servers of this host', expressions: [...isReply, accept] },
      { comment: 'errors', expressions: [...matchCtState('related', 'invalid'), accept] },
      ...onLinkOnly,
      { comment: 'not tracked', expressions: [...matchCtState('untracked'), count('exempt')] },
    ],
  },
  {
    name: 'leaving_tunnel',
    rules: [
      { comment: 'a hub has meant it for another tunnel', expressions: [...matchIntoTunnel, count('left')] },
      ...FAMILIES.map(misledAnswer),
      { comment: 'delivered', expressions: [accept] },
    ],
  },
  {
    name: 'leaving_answer',
    rules: [
      { comment: 'errors', expressions: [...matchCtState('related'), accept] },
      {
        comment: 'the question went into a tunnel',
        expressions: [
          loadMeta('l4proto'),
          compare('!=', '06'),
          ...matchCtLabel(LABEL.carried),
          ...matchCtLabel(LABEL.direct, false),
          count('was_answered'),
        ],
      },
      {
        comment: 'the same, of a flow that has returned to its tunnel',
        expressions: [...matchCtKind(MARK.entered), count('was_answered')],
      },
      {
        comment: 'a client whose connection was picked up',
        expressions: [...unprovenAnswer, ...matchCtStatus({ dnat: false }), goTo('leaving_open')],
      },
      {
        comment: 'the question came directly',
        expressions: [...matchCtStatus({ dnat: false }), count('answered')],
      },
    ],
  },
  {
    name: 'leaving_tcp',
    rules: [
      { comment: 'it has left its tunnel', expressions: [...tunneled, verdict('return')] },
      { comment: 'an open connection', expressions: [...matchSyn('!='), goTo('leaving_open')] },
      ...ifSigned(count('exempt')),
    ],
  },
  {
    name: 'leaving_open',
    rules: [
      { comment: 'FIN or RST', expressions: [...loadTcpFlags('05'), compare('!=', '00'), accept] },
      {
        comment: 'SYN and ACK',
        expressions: [...loadTcpFlags('02'), compare('!=', '00'), count('answered')],
      },
      ...ifSigned(count('exempt')),
      { comment: 'it began directly', expressions: [count('older')] },
    ],
  },
];

const refusedRedirection = (then: NftExpression): NftRule => ({
  comment: 'sent elsewhere by this host',
  expressions: [...isRedirected, ...isOriginal, ...matchInputInterface(DEVICES, '!='), then],
});

/** The guard refuses exempt traffic of a service with `reject` before it gets to postrouting, so these rules count it earlier. */
export const countRefused = {
  arriving: [refusedRedirection(jumpTo('count_refused'))],
  signed: [{ comment: 'count it', expressions: [jumpTo('count_refused')] }],
  sent: [
    { comment: 'an open connection', expressions: [...tcp, ...matchSyn('!='), accept] },
    notRefusedShortcut,
    { comment: 'sockets of the agent', expressions: [...fromAgentSocket, accept] },
    ...onLinkOnly,
    refusedRedirection(count('refused')),
    { comment: 'not tracked', expressions: [...matchCtState('untracked'), count('refused')] },
  ],
} satisfies Record<string, readonly NftRule[]>;

export const compileClearCounts = (
  classes: readonly ClassHead[],
  hasInterfaces: boolean,
  bypass: Bypass,
): Pick<NftTable, 'sets' | 'chains'> => ({
  sets: FAMILIES.map(clearMap),
  chains: [
    ...sortChains(bypass),
    ...(bypass === 'now' ? [dialChain(classes)] : []),
    ...countChains(classes, hasInterfaces),
  ],
});
