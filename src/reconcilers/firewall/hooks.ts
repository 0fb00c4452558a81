import type { NftBaseChain } from '../../kernel/contract.ts';

/**
 * After conntrack and raw, before destination NAT and the routing decision; and one step behind NF_IP_PRI_MANGLE, where scripts for
 * several uplinks and wg-quick give packets the mark of their connection: of two chains in one place the younger is first.
 */
export const PRIORITY = -149;

/** One step behind NF_IP_PRI_NAT_DST. */
export const BEHIND_NAT = -99;

/**
 * Behind whatever else looks at packets in prerouting. Destination NAT has had its turn. So have firewalls that check whether the way
 * back to a packet's sender is by the interface it came in by (`fib saddr . iif`): they let pass what comes by loopback, but since
 * Linux 6.16 not if it has been given to a socket.
 */
export const BEHIND_FILTERS = 1_000;

/** NF_IP_PRI_FIRST, that of the kernel's own hook in bridges; of two in one place the younger is first. */
export const FIRST = -(2 ** 31);

/** A chain that leaves to others what it does not decide. */
export const base = (
  type: NftBaseChain['type'],
  hook: 'prerouting' | 'input' | 'forward' | 'output' | 'postrouting',
  priority = PRIORITY,
): NftBaseChain => ({ type, hook, priority, policy: 'accept' });
