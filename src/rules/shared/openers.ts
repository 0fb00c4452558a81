/** The evidence of which end has opened a TCP connection. */
import type { NftExpression, NftRule } from '../../kernel/contract.ts';
import { IPPROTO_TCP, matchCtLabel, matchL4Protocol, setCtLabel } from '../../kernel/nft/expressions.ts';
import { LABEL } from '../state.ts';
import { matchPort } from './flow-keys.ts';
import { matchSyn } from './packets.ts';

const tcp = matchL4Protocol(IPPROTO_TCP);

/** In prerouting. */
export const noteSyn: NftRule = {
  comment: 'its sender has begun the connection',
  expressions: [...tcp, ...matchSyn('=='), ...setCtLabel(LABEL.opened)],
};

/** A reply in TCP from the port of a client, and no rule has seen the SYN that it would answer. */
export const unprovenAnswer: readonly NftExpression[] = [
  ...tcp,
  ...matchCtLabel(LABEL.opened, false),
  ...matchPort('source', 'client'),
];
