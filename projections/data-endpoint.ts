/** Where carriers and the tunnel may dial a peer. */

import { splitAddress } from '../src/vocabulary/net/address.ts';
import { type DataEndpoint, DEFAULT_PORTS } from '../src/vocabulary/net/data-ports.ts';
import { authorityOf } from '../src/vocabulary/net/endpoint.ts';
import { memoEach } from './desired/memo.ts';
import type { PeerView } from './views.ts';

const apisOf = memoEach((peer: PeerView) => {
  const withPort = (url: string): string =>
    /:\d+$/.test(url) ? authorityOf(url) : `${authorityOf(url)}:${url.startsWith('https:') ? 443 : 80}`;
  return [peer.address, peer.inside_address ?? [], peer.endpoints]
    .flat()
    .map((one) => splitAddress(withPort(one)));
});

/** The port of the peer's API at one of its hosts. */
export function apiPortOf(peer: PeerView, host: string): number | undefined {
  const all = apisOf(peer);
  return (all.find((one) => one.host === host) ?? all[0])?.port;
}

/**
 * The recorded address, and then the other hosts of gossip's `endpoints`.
 *
 * @param dialed the URL at which gossip last reached the peer. Traffic follows it to the private address of a peer behind NAT.
 */
export function dataEndpointsOf(peer: PeerView, dialed?: string): DataEndpoint[] {
  const { inside_address: inside } = peer;
  const at = (address: string): DataEndpoint => {
    const [tproxy, tunnel] =
      address === inside
        ? [peer.inside_tproxy_port, peer.inside_tunnel_port]
        : [peer.tproxy_port, peer.tunnel_port];
    return {
      // An endpoint may lack a port.
      host: splitAddress(/:\d+$/.test(address) ? address : `${address}:80`).host,
      tproxy_port: tproxy ?? DEFAULT_PORTS.tproxy_port,
      tunnel_port: tunnel ?? DEFAULT_PORTS.tunnel_port,
    };
  };
  const first = inside !== undefined && dialed?.endsWith(`//${inside}`) ? inside : peer.address;
  return [...new Set([first, peer.address, ...peer.endpoints.map(authorityOf)])].map(at);
}
