/**
 * Beside its router an entry sees no question that the far site sends directly, but the route leads the answer there. Through the
 * tunnel that answer would arrive from the exit's address, and be refused. Only its ports tell it from a question. Pure.
 *
 * The guess is narrow, because a wrong one costs plaintext. No client sends from a privileged port to a high one. Some do so from
 * other low ports, and their calls go on: so only the first datagram of such a flow goes directly.
 */
import type { NftChain, NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  jumpTo,
  loadPayload,
  matchCtLabel,
  matchCtStatus,
  matchHairpin,
  matchL4Protocol,
  portBytes,
  setCtLabel,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { forEachKey, inMap, matchPort } from '../shared/flow-keys.ts';
import { accept, unmark } from '../shared/packets.ts';
import { LABEL } from '../state.ts';

const MIN_UNPRIVILEGED_PORT = 1_024;
/** Asterisk's RTP ports begin here, and most phones use higher ones. */
const MIN_RTP_PORT = 10_000;

const fromPortBelow = (port: number): readonly NftExpression[] => [
  loadPayload('transport', 0, 2),
  compare('<', portBytes(port)),
];
const goDirectly = [...setCtLabel(LABEL.unseenAnswer), ...unmark, accept];

/** For a forwarded packet that a route has claimed. Not on a host with `reject`, which allows no guess. */
export const passUnseenAnswers: NftRule = {
  comment: 'it may answer a question that went past this host',
  expressions: [
    ...matchL4Protocol(17),
    ...matchCtLabel(LABEL.carried, false),
    ...fromPortBelow(MIN_RTP_PORT),
    ...matchPort('dest', 'client'),
    ...matchHairpin(),
    jumpTo('unseen_answer'),
  ],
};

export const unseenAnswerChain: NftChain = {
  name: 'unseen_answer',
  rules: [
    {
      comment: 'from a privileged port',
      expressions: [...fromPortBelow(MIN_UNPRIVILEGED_PORT), ...goDirectly],
    },
    ...forEachKey('a known call', (key, family) => [
      ...key('answer'),
      ...inMap(`expected_${family}`),
      verdict('return'),
    ]),
    { comment: 'the first datagram', expressions: [...matchCtStatus({ confirmed: false }), ...goDirectly] },
  ],
};
