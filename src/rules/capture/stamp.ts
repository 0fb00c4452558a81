/**
 * Stands in for tcp_fwmark_accept where that parameter is off and cannot be written, as in a container. Pure.
 *
 * A SYN has no use for its acknowledgement number, so a rule stamps the mark there. The TCP engine reads it from the saved SYN, and
 * sets it on the accepted socket. Until then another rule marks the socket's answers. A SYN cookie saves no SYN, so the engine resets
 * such a connection.
 */

import type { NftChain, NftRule } from '../../kernel/contract.ts';
import {
  loadCt,
  loadMeta,
  matchCtLabel,
  matchMark,
  setMark,
  storeMeta,
  storeTcpAck,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import { carried, isReply, matchAccepted, matchSyn, onlyTcp } from '../shared/packets.ts';
import { LABEL, MARK } from '../state.ts';

export const stampSyn: NftRule = {
  comment: 'the saved SYN names the service',
  expressions: [...matchSyn('=='), ...matchAccepted(loadMeta('mark')), loadMeta('mark'), storeTcpAck()],
};

const unmarkedAnswer = [...matchMark(0), ...isReply];

export const earlyAnswersChain: NftChain = {
  ...hooked('capture', 'early_answers'),
  rules: [
    onlyTcp,
    {
      comment: 'the mark of their SYN',
      expressions: [...unmarkedAnswer, ...matchAccepted(loadCt('mark')), loadCt('mark'), storeMeta('mark')],
    },
    {
      comment: 'the same, where another program writes connection marks',
      expressions: [
        ...unmarkedAnswer,
        ...carried,
        ...matchCtLabel(LABEL.direct, false),
        ...setMark(MARK.own),
      ],
    },
  ],
};
