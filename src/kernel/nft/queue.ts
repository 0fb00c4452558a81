/** The expression that hands a packet to a program (NFQUEUE). */
import { writeHost16 } from '../../native/byte-order.ts';
import type { NftExpression, NftQueueKind } from '../contract.ts';

/** NFT_QUEUE_FLAG_BYPASS, and NFQ_FLAG_BYPASS. */
const BYPASS = 1;

/** `bypass`: without a program at the queue the packet passes. */
export function queueTo(kind: NftQueueKind, number: number, bypass = true): NftExpression {
  const flags = bypass ? BYPASS : 0;
  if (kind === 'nftables') return { name: 'queue', data: { number, total: 1, flags } };
  // struct xt_NFQ_info_v3, padded to 8 bytes.
  const info = Buffer.alloc(8);
  for (const [index, value] of [number, 1, flags].entries()) writeHost16(info, value, 2 * index);
  return { name: 'target', data: { name: 'NFQUEUE', revision: 3, info: info.toString('hex') } };
}
