import type { PeerView } from '../../projections/views.ts';
import { formatAddress, splitAddress } from '../vocabulary/net/address.ts';
import { schemeOf } from '../vocabulary/net/endpoint.ts';
import type { Decision } from './decision.ts';
import { MOST_ENDPOINTS } from './peers.ts';

/** The old endpoint goes, because another host may get that address. */
export function endpointsAfterMove(self: PeerView, address: string): string[] {
  const others = self.endpoints.filter((endpoint) => !endpoint.endsWith(`//${self.address}`));
  return [...new Set([`${schemeOf(self.endpoints)}://${address}`, ...others])].slice(0, MOST_ENDPOINTS);
}

/** Moves this peer to another address of its host. */
export function decideMove(self: PeerView, host: string): Decision<null> {
  const address = formatAddress({ ...splitAddress(self.address), host });
  const endpoints = endpointsAfterMove(self, address);
  return {
    events: [
      { type: 'peer.updated', entity: self.id, data: { address, endpoints } },
      { type: 'peer.moved', entity: self.id, data: { from: self.address, to: address } },
    ],
    result: null,
  };
}
