/**
 * The guard's record of the ends of a connection that speak through Arctic: out of a tunnel, or through a socket of the TCP engine.
 * A packet to such an end must return the same way. Pure.
 *
 * The record is a conntrack label, because no rule can clear one. It does not matter which end conntrack takes for the opener.
 */

import type { NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  hostWord,
  IPPROTO_TCP,
  loadCt,
  loadImmediate,
  maskRegister,
  matchCtLabel,
  matchCtState,
  matchL4Protocol,
  setCtLabel,
  storeCtMark,
} from '../../kernel/nft/expressions.ts';
import {
  errorToAnswerer,
  isOriginal,
  isReply,
  matchCtKind,
  matchSyn,
  notAnError,
} from '../shared/packets.ts';
import { LABEL, MARK } from '../state.ts';

const { opener: OPENER, answerer: ANSWERER } = LABEL;

const tcp = matchL4Protocol(IPPROTO_TCP);
const notBypassed = [
  loadCt('mark'),
  maskRegister(hostWord(MARK.kindMask)),
  compare('!=', hostWord(MARK.passed)),
];
const noteBypass = [loadImmediate(hostWord(MARK.passed)), storeCtMark()];

/** For a packet that came through Arctic. */
export const labelSender: readonly NftRule[] = [
  { comment: 'the opener is carried', expressions: [...isOriginal, ...notAnError, ...setCtLabel(OPENER)] },
  { comment: 'the answerer is carried', expressions: [...isReply, ...notAnError, ...setCtLabel(ANSWERER)] },
];

/** For a direct packet that arrivals.ts has let pass. Its service is bypassed or has lost the route. Losing this mark blocks the flow. */
export const releaseSender: readonly NftRule[] = [
  {
    comment: 'the opener has left Arctic',
    expressions: [...matchCtLabel(OPENER), ...isOriginal, ...notAnError, ...noteBypass],
  },
  {
    comment: 'the answerer has left Arctic',
    expressions: [...tcp, ...matchCtLabel(ANSWERER), ...isReply, ...noteBypass],
  },
];

const toAnswerer = [...matchCtLabel(ANSWERER), ...isOriginal, ...notBypassed];

/** The routes alone decide on a SYN and on a client's datagram, since both may bypass a service. */
export const toLabelledEnd = (then: NftExpression): readonly NftRule[] => [
  {
    comment: 'to a carried opener',
    expressions: [...matchCtLabel(OPENER), ...isReply, ...notBypassed, then],
  },
  { comment: 'to a carried answerer', expressions: [...tcp, ...toAnswerer, ...matchSyn('!='), then] },
  {
    comment: 'an error for a carried answerer',
    expressions: [...matchCtState('related'), ...toAnswerer, then],
  },
];

/** Such an error returns the way that the quoted answer came. Through a tunnel, another site would send it on unencrypted. */
export const errorToDirectAnswerer = (then: readonly NftExpression[]): NftRule => ({
  comment: 'an error for the server of a carried opener',
  expressions: [...errorToAnswerer, ...matchCtLabel(OPENER), ...then],
});

/** Such an error at a hub, whose answer came out of a tunnel too. */
export const errorToCarriedAnswerer = (then: readonly NftExpression[]): NftRule => ({
  comment: 'an error for a server behind a tunnel',
  expressions: [...errorToAnswerer, ...matchCtLabel(ANSWERER), ...then],
});

/** A conntrack entry that is older than the guard has no room for labels, so the marks of the capture count too. */
export const toMarkedEnd = (then: NftExpression): readonly NftRule[] => [
  { comment: 'to a tunnel', expressions: [...matchCtKind(MARK.tunnel), ...isReply, then] },
  {
    comment: 'to a transparent dial of this host',
    expressions: [...matchCtKind(MARK.divert | MARK.sent), ...isReply, then],
  },
  { comment: 'to a transparent dial', expressions: [...matchCtKind(MARK.dialed), ...isReply, then] },
  {
    comment: 'a captured connection of this host',
    expressions: [...matchCtKind(MARK.service | MARK.sent), ...isOriginal, ...tcp, ...matchSyn('!='), then],
  },
];
