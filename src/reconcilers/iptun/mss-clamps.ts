/**
 * Makes a gateway's MSS clamps hold for carried TCP. The agent ends such connections, so they never pass the forward chain.
 * The lowest clamp of each family therefore applies to all of the agent's TCP, whatever else its rule matches: too low an MSS
 * costs a few percent, too high a one stalls the connection. A clamp to the route's MTU needs nothing, as sockets obey that MTU.
 *
 * The chains are in the tunnel's table because both ends of a service have that table.
 */
import { MARK } from '../../../projections/desired/contract.ts';
import {
  type IpFamily,
  KernelError,
  type Nft,
  type NftChain,
  type NftExpression,
} from '../../kernel/contract.ts';
import {
  compare,
  hostWord,
  loadPayload,
  loadSocket,
  maskRegister,
  matchFamily,
  matchInputInterface,
  matchMark,
  matchOutputInterface,
} from '../../kernel/nft/expressions.ts';
import { listForeignTables } from '../../kernel/nft/foreign.ts';
import { clampMss, clampsOf } from '../../kernel/nft/tcp-options.ts';
import { base } from '../firewall/hooks.ts';
import { accept, onlyTcp } from '../firewall/packets.ts';

/** One step behind NF_IP_PRI_NAT_DST. */
const BEHIND_NAT = -99;

export type MssClamps = Readonly<Partial<Record<IpFamily, number>>>;

export interface ObservedClamps {
  readonly generation: number;
  readonly clamps: MssClamps;
}

/** Each family with the tables that see it alone. */
const FAMILIES = [
  ['ipv4', 'ip'],
  ['ipv6', 'ip6'],
] as const;
/** The least MSS that every host must accept (RFC 9293). A lower clamp is a trick for certain servers, not a path's limit. */
const LEAST_MSS = 536;

/** Answers `before` while no other program has changed the ruleset, or when the ruleset changes too fast to be read. */
export async function observeClamps(
  nft: Nft,
  before: ObservedClamps | undefined,
): Promise<ObservedClamps | undefined> {
  if (before !== undefined && (await nft.isOursSince(before.generation))) return before;
  const generation = await nft.generation();
  const clamps: Partial<Record<IpFamily, number>> = {};
  try {
    for (const { family, name } of await listForeignTables(nft)) {
      // It sees no SYN-ACK, and Kubernetes keeps rules by the ten thousand there.
      if (name === 'nat' && family !== 'inet') continue;
      const { table } = await nft.readTable(family, name, { elements: false });
      const found = (table?.chains ?? [])
        .filter((chain) => chain.base?.hook !== 'input' && chain.base?.hook !== 'output')
        .flatMap(({ rules }) => rules.flatMap(clampsOf));
      for (const mss of found.filter((one) => one >= LEAST_MSS))
        for (const [ip, own] of FAMILIES)
          if (family === 'inet' || family === own) clamps[ip] = Math.min(mss, clamps[ip] ?? mss);
    }
  } catch (error) {
    if (error instanceof KernelError && error.code === 'EAGAIN') return before;
    throw error;
  }
  return { generation, clamps };
}

const withoutSynFlag = [loadPayload('transport', 13, 1), maskRegister('02'), compare('==', '00')];
const markedByUs = matchMark(MARK.service, MARK.ours);
const toOurSocket = [
  loadSocket('mark'),
  maskRegister(hostWord(MARK.ours)),
  compare('==', hostWord(MARK.service)),
];

/** None on a host without clamps. Pure. */
export function clampChains(clamps: MssClamps): readonly NftChain[] {
  const clamp = (comment: string, match: readonly NftExpression[]) =>
    FAMILIES.flatMap(([family]) => {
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
    name: `clamp_${hook}`,
    base: base('filter', hook, BEHIND_NAT),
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
