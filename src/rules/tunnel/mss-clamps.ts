/**
 * Makes a gateway's MSS clamps hold for carried TCP. The agent ends such connections, so they never pass the forward chain.
 * The lowest clamp of each family therefore applies to all of the agent's TCP, whatever else its rule matches: too low an MSS
 * costs a few percent, too high a one stalls the connection. A clamp to the route's MTU needs nothing, as sockets obey that MTU.
 *
 * The chains are in the tunnel's table because both ends of a service have that table.
 */

import type { IpFamily, NftChain, NftExpression } from '../../kernel/contract.ts';
import {
  compare,
  hostWord,
  loadSocket,
  maskRegister,
  matchFamily,
  matchInputInterface,
  matchMark,
  matchOutputInterface,
} from '../../kernel/nft/expressions.ts';
import { clampMss } from '../../kernel/nft/tcp-options.ts';
import { hooked } from '../hooks.ts';
import { accept, loadTcpFlags, onlyTcp } from '../shared/packets.ts';
import { FAMILIES } from '../shared/select.ts';
import { MARK } from '../state.ts';

export type MssClamps = Readonly<Partial<Record<IpFamily, number>>>;

const withoutSynFlag = [...loadTcpFlags('02'), compare('==', '00')];
const markedByUs = matchMark(MARK.service, MARK.ours);
const toOurSocket = [
  loadSocket('mark'),
  maskRegister(hostWord(MARK.ours)),
  compare('==', hostWord(MARK.service)),
];

/** None on a host without clamps. Pure. */
export function clampChains(clamps: MssClamps): readonly NftChain[] {
  const clamp = (comment: string, match: readonly NftExpression[]) =>
    FAMILIES.flatMap((family) => {
      const mss = clamps[family];
      return mss === undefined
        ? []
        : [
            {
              comment: `${comment}, ${family}`,
              expressions: [...matchFamily(family), ...match, ...clampMss(mss)],
            },
          ];
    });
  const chain = (hook: 'input' | 'output', loopback: readonly NftExpression[]): NftChain => ({
    ...hooked('tunnel', `clamp_${hook}`),
    rules: [
      onlyTcp,
      { comment: 'only SYN and SYN-ACK', expressions: [...withoutSynFlag, accept] },
      { comment: 'loopback', expressions: [...loopback, accept] },
      ...clamp('marked by the agent', markedByUs),
      ...(hook === 'input' ? clamp('to a socket of the agent', toOurSocket) : []),
    ],
  });
  return Object.keys(clamps).length === 0
    ? []
    : [chain('input', matchInputInterface('lo')), chain('output', matchOutputInterface('lo'))];
}
