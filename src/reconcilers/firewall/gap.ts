/**
 * `table inet arctic_gap` delivers the packets of established connections to the engine's sockets while `table inet arctic` is
 * away: during the drain, and between two agents. Without it they would be forwarded unencrypted, and answered with a reset.
 *
 * It captures no new connection and needs no configuration. It comes behind the main table, and changes nothing beside it.
 */
import { MARK } from '../../../projections/desired/contract.ts';
import type { NftRule, NftTable } from '../../kernel/contract.ts';
import { verdict } from '../../kernel/nft/expressions.ts';
import { base, PRIORITY } from './hooks.ts';
import { matchCtKind, matchSyn, onlyTcp, taken } from './packets.ts';
import { openChains, openInOutput, toOpenChains } from './ruleset.ts';

/** Behind the main table's second look. */
const BEHIND_MAIN = PRIORITY + 2;

/** With its mark and no engine, the SYN would reach a server of this host that has the same port. */
const repeatedSyn: NftRule = {
  comment: 'a captured SYN waits for the next agent',
  expressions: [...matchSyn('=='), ...matchCtKind(MARK.service | MARK.sent), verdict('drop')],
};

export const GAP_TABLE: NftTable = {
  family: 'inet',
  name: 'arctic_gap',
  sets: [],
  chains: [
    { name: 'prerouting', base: base('filter', 'prerouting', BEHIND_MAIN), rules: toOpenChains },
    ...openChains,
    {
      name: 'output',
      base: base('route', 'output', BEHIND_MAIN),
      rules: [onlyTcp, taken, repeatedSyn, ...openInOutput(true).filter((rule) => rule !== onlyTcp)],
    },
  ],
};
