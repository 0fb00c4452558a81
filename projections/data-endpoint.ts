/** Where carriers and the tunnel dial a peer. */

import { supports } from '../events/features.ts';
import { splitAddress } from '../events/net/address.ts';
import { type DataEndpoint, type DataPorts, DEFAULT_PORTS } from '../events/net/data-ports.ts';
import type { PeerView } from './views.ts';

/**
 * @param own the ports on which this host listens. An agent before v1.6.0 announces none, and needs the same everywhere.
 * @param dialed the URL at which gossip last reached the peer. Traffic follows it to the private address of a peer behind NAT.
 */
export function dataEndpointOf(peer: PeerView, own: DataPorts, dialed?: string): DataEndpoint {
  const usual = supports(peer.agent_version, 'announcedPorts') ? DEFAULT_PORTS : own;
  const { inside_address: inside } = peer;
  const [address, tproxy, tunnel] =
    inside !== undefined && dialed?.endsWith(`//${inside}`)
      ? [inside, peer.inside_tproxy_port, peer.inside_tunnel_port]
      : [peer.address, peer.tproxy_port, peer.tunnel_port];
  return {
    host: splitAddress(address).host,
    tproxy_port: tproxy ?? usual.tproxy_port,
    tunnel_port: tunnel ?? usual.tunnel_port,
  };
}
