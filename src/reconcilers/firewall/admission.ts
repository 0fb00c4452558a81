/**
 * The handshake of a captured connection. Pure.
 *
 * A captured SYN waits in a queue until the TCP engine knows the destination's answer (src/native/relay/ends/admission.h). The queue
 * comes after the host's own input filters, so a SYN that they drop causes no dial. On a kernel without a queue the engine accepts
 * every SYN, and the kernel remembers for a while which connections the destination then refused.
 */
import { MARK } from '../../../projections/desired/contract.ts';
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
  maskRegister,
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
import { base, PRIORITY } from './hooks.ts';
import { LABEL } from './labels.ts';
import { isOriginal, matchCtKind, matchLoopback, matchSyn, notClaimed } from './packets.ts';
import { ADDRESSES, FAMILIES } from './select.ts';

/** A server that has come back is still refused for at most this long. */
const REFUSAL_MS = 10_000;
type Family = (typeof FAMILIES)[number];

/** Matches the mark of an accepted socket. The agent's other sockets have no service number, and a dial's bit is none. */
export const matchAccepted = (...load: readonly NftExpression[]): readonly NftExpression[] => [
  ...load,
  maskRegister(hostWord(MARK.ownMask)),
  compare('==', hostWord(MARK.arrived)),
  ...load,
  maskRegister(hostWord(MARK.numberMask & MARK.dialMask)),
  compare('!=', hostWord(0)),
];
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

const admitChain = (decide: readonly NftRule[]): NftChain => ({
  name: 'admit',
  rules: [
    {
      // A firewall that restores marks from conntrack then gives the replies the mark that they have anyway.
      comment: 'note the service for a SYN cookie',
      expressions: [...captured, loadCt('mark'), compare('==', hostWord(0)), loadMeta('mark'), storeCtMark()],
    },
    ...decide,
  ],
});

/** The engine marks the RST with which it passes a refusal on. */
const rememberChain: NftChain = {
  name: 'remember',
  base: base('filter', 'output', PRIORITY - 2),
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
    sets: FAMILIES.map((family) => ({
      name: refusals(family),
      keyTypes: [`${family}_addr`, `${family}_addr`, 'inet_service'],
      timeoutMs: REFUSAL_MS,
      elements: [],
    })),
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
