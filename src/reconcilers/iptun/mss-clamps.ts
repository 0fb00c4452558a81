/** Finds the lowest MSS clamp of each family in the rules of other programs (rules/tunnel/mss-clamps.ts). */

import { type IpFamily, KernelError, type Nft } from '../../kernel/contract.ts';
import { listForeignTables } from '../../kernel/nft/foreign.ts';
import { clampsOf } from '../../kernel/nft/tcp-options.ts';
import type { MssClamps } from '../../rules/tunnel/mss-clamps.ts';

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
