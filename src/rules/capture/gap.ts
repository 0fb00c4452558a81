/**
 * `table inet arctic_gap` delivers the packets of established connections to the engine's sockets while `table inet arctic` is
 * away: during the drain, and between two agents. Without it they would be forwarded unencrypted, and answered with a reset.
 *
 * It captures no new connection and needs no configuration. It comes behind the main table, and changes nothing beside it.
 */

import type { NftRule, NftTable } from '../../kernel/contract.ts';
import { matchCtLabel, setCtLabel, verdict } from '../../kernel/nft/expressions.ts';
import { hooked, TABLES } from '../hooks.ts';
import { forKernel } from '../shared/finish.ts';
import { matchCtKind, matchLoopback, matchSyn, onlyTcp, taken } from '../shared/packets.ts';
import { LABEL, MARK } from '../state.ts';
import { forgetCaptureRules } from './admission.ts';
import { openInOutput } from './output.ts';
import { openChains, toOpenChains } from './table.ts';

/** With its mark and no engine, the SYN would reach a server of this host that has the same port. */
const repeatedSyn: readonly NftRule[] = Object.entries({
  mark: matchCtKind(MARK.service | MARK.sent),
  label: matchCtLabel(LABEL.carried),
}).map(([by, noted]) => ({
  comment: `a captured SYN waits for the next agent, by ${by}`,
  expressions: [...matchSyn('=='), ...noted, verdict('drop')],
}));

export const GAP_TABLE = { family: 'inet', name: TABLES.gap } as const;

export const compileGap = (hasLabels: boolean): NftTable => ({
  ...GAP_TABLE,
  sets: [],
  chains: forKernel(
    [
      {
        ...hooked('gap', 'prerouting'),
        rules: [
          ...toOpenChains,
          { comment: 'loopback', expressions: [...matchLoopback('=='), verdict('accept')] },
          ...forgetCaptureRules,
          { comment: 'it goes directly', expressions: setCtLabel(LABEL.direct) },
        ],
      },
      ...openChains([]),
      {
        ...hooked('gap', 'output'),
        rules: [onlyTcp, taken, ...repeatedSyn, ...openInOutput(true).filter((rule) => rule !== onlyTcp)],
      },
    ],
    hasLabels,
  ),
});
