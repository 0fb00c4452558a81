/** Sums up the TCP connections that the tunnels have carried in place of the relay (rules/tunnel/connections.ts). */

import type { DesiredIptun } from '../../projections/desired/contract.ts';
import type { Nft } from '../kernel/contract.ts';
import { deviceName } from '../rules/shared/devices.ts';
import { tunneledMap } from '../rules/tunnel/connections.ts';
import { TUNNEL_TABLE } from '../rules/tunnel/table.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { createTotals, interfaceOfKey } from './guard-counts.ts';

/** The result gives each peer's connections since the agent started. The kernel keeps a count for ten minutes. */
export function createTunneledCounts(
  nft: Pick<Nft, 'tallies'>,
  desired: () => DesiredIptun,
): () => Promise<ReadonlyMap<PeerId, number>> {
  const read = createTotals(nft, tunneledMap, TUNNEL_TABLE);
  return async () => {
    const { peers } = desired();
    if (peers.length === 0) return new Map();
    const totals = await read(interfaceOfKey);
    return new Map(peers.map(({ peer_id, mark }) => [peer_id, totals.get(deviceName(mark))?.packets ?? 0]));
  };
}
