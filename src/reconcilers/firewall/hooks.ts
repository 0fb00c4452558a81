import type { NftBaseChain } from '../../kernel/contract.ts';

/** Behind reassembly, and before the rules with which other programs choose a conntrack zone or none (NF_IP_PRI_RAW). */
export const BEFORE_RAW = -399;

/** One step behind NF_IP_PRI_MANGLE, where other programs set marks, and before their filters, which may read ours. */
export const PRIORITY = -149;

/** One step before NF_IP_PRI_NAT_SRC. */
export const BEFORE_SOURCE_NAT = 99;

/**
 * Behind the chains of other programs, and a little before the kernel's last priority. The agent decides here. Until then a packet
 * has the marks that it would have without Arctic, and afterwards nobody overwrites Arctic's. Destination NAT has had its turn too.
 */
export const BEHIND_FILTERS = 2_147_483_600;

/** Behind the captures of both engines and their second looks. The guard follows. */
export const BEFORE_GUARD = BEHIND_FILTERS + 3;

/** NF_IP_PRI_FIRST, that of the kernel's own hook in bridges; of two in one place the younger is first. */
export const FIRST = -(2 ** 31);

/** A chain that leaves to others what it does not decide. */
export const base = (
  type: NftBaseChain['type'],
  hook: 'prerouting' | 'input' | 'forward' | 'output' | 'postrouting',
  priority = PRIORITY,
): NftBaseChain => ({ type, hook, priority, policy: 'accept' });
