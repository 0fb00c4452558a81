/**
 * The handshake of a captured connection. Pure.
 *
 * A captured SYN waits in a queue until the TCP engine knows the destination's answer (src/native/relay/ends/admission.h). The queue
 * comes after the host's own input filters, so a SYN that they drop causes no dial. On a kernel without a queue the engine accepts
 * every SYN, and the kernel remembers for a while which connections the destination then refused.
 */

import type { NftChain, NftExpression, NftQueueKind, NftRule, NftTable } from '../../kernel/contract.ts';
import {
  addToSet,
  bitwise,
  compare,
  goTo,
  hostWord,
  IPPROTO_TCP,
  loadCt,
  loadImmediate,
  loadMeta,
  loadPayload,
  lookupSet,
  matchCtLabel,
  matchFamily,
  matchL4Protocol,
  matchMark,
  rejectWithReset,
  setMark,
  storeCtMark,
  storeMeta,
} from '../../kernel/nft/expressions.ts';
import { queueTo } from '../../kernel/nft/queue.ts';
import { hooked } from '../hooks.ts';
import {
  isOriginal,
  matchAccepted,
  matchCtKind,
  matchLoopback,
  matchSyn,
  notClaimed,
} from '../shared/packets.ts';
import { ADDRESSES, FAMILIES } from '../shared/select.ts';
import { LABEL, MARK, timedSet } from '../state.ts';

type Family = (typeof FAMILIES)[number];

const captured = matchAccepted(loadMeta('mark'));

const refusals = (family: Family): string => `refusals_${family}`;

/** Loads client, server and server port. */
function loadEnds(family: Family, from: 'client' | 'server'): readonly NftExpression[] {
  const { length, source, dest } = ADDRESSES[family];
  const [client, server, port] = from === 'client' ? [source, dest, 2] : [dest, source, 0];
  return [
    ...matchFamily(family),
    ...matchL4Protocol(IPPROTO_TCP),
    loadPayload('network', client, length),
    loadPayload('network', server, length, length / 4),
    loadPayload('transport', port, 2, length / 2),
  ];
}

/** Ends the work on a SYN in input. */
export const admit: readonly NftExpression[] = [...matchSyn('=='), goTo('admit')];

/** A firewall that restores marks from conntrack then gives the replies the mark that they have anyway. */
export const noteService: NftRule = {
  comment: 'note the service for a SYN cookie',
  expressions: [...captured, loadCt('mark'), compare('==', hostWord(0)), loadMeta('mark'), storeCtMark()],
};

const admitChain = (decide: readonly NftRule[]): NftChain => ({
  name: 'admit',
  rules: [noteService, ...decide],
});

/** The engine marks the RST with which it passes a refusal on. */
const rememberChain: NftChain = {
  ...hooked('capture', 'remember'),
  rules: FAMILIES.map((family) => ({
    comment: `remember a refusal, ${family}`,
    expressions: [
      ...matchMark(MARK.refused),
      ...loadEnds(family, 'server'),
      addToSet(refusals(family)),
      ...setMark(MARK.own),
    ],
  })),
};

export function compileAdmission(
  queue: NftQueueKind | undefined,
  number: number,
): Pick<NftTable, 'sets' | 'chains'> {
  if (queue !== undefined) {
    const refuse = {
      comment: 'the destination refused',
      expressions: [...matchMark(MARK.refused), rejectWithReset()],
    };
    const wait = { comment: 'wait for the destination', expressions: [...captured, queueTo(queue, number)] };
    return { sets: [], chains: [admitChain([refuse, wait])] };
  }
  const refuse = FAMILIES.map((family) => ({
    comment: `the destination refused lately, ${family}`,
    expressions: [...captured, ...loadEnds(family, 'client'), lookupSet(refusals(family)), rejectWithReset()],
  }));
  return {
    sets: FAMILIES.map((family) =>
      timedSet('refusals', family, [`${family}_addr`, `${family}_addr`, 'inet_service']),
    ),
    chains: [admitChain(refuse), rememberChain],
  };
}

/**
 * The ACK that returns a SYN cookie has no socket yet. It is captured as its SYN was, so that the listener sees it. So is a late
 * packet of a connection that has ended, which would leave unencrypted.
 */
export const cookieRules: readonly NftRule[] = [
  {
    comment: 'answers to SYN cookies',
    expressions: [
      ...matchAccepted(loadCt('mark')),
      ...matchLoopback('!='),
      ...isOriginal,
      loadCt('mark'),
      bitwise(hostWord(MARK.numberMask), hostWord(MARK.service)),
      storeMeta('mark'),
    ],
  },
  {
    comment: 'the same, where another program writes connection marks',
    expressions: [
      ...matchCtLabel(LABEL.carried),
      ...matchCtLabel(LABEL.direct, false),
      ...isOriginal,
      ...notClaimed,
      ...setMark(MARK.service),
    ],
  },
];

/** That ACK gives the socket its mark, so it gets the mark of its SYN back behind the host's input filters. */
export const restoreServiceRules: readonly NftRule[] = Object.entries({
  'a client': matchAccepted(loadCt('mark')),
  'this host': matchCtKind(MARK.service | MARK.sent),
}).map(([sender, noted]) => ({
  comment: `the service of a SYN cookie from ${sender}`,
  expressions: [...captured, ...matchSyn('!='), ...noted, loadCt('mark'), storeMeta('mark')],
}));

/** A SYN may reuse the conntrack entry of a connection that went the other way. */
export const forgetCaptureRules: readonly NftRule[] = Object.entries({
  captured: matchAccepted(loadCt('mark')),
  direct: matchCtKind(MARK.passed),
}).map(([was, noted]) => ({
  comment: `a SYN is classified anew, after a ${was} one`,
  expressions: [...noted, loadImmediate(hostWord(0)), storeCtMark()],
}));
