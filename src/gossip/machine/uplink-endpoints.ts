/** Adds the uplinks of a peer to the endpoints at which it is dialed. Pure. */

import type { PeerView } from '../../../projections/views.ts';
import { formatAddress, splitAddress } from '../../vocabulary/net/address.ts';
import { schemeOf } from '../../vocabulary/net/endpoint.ts';
import type { MachineDeps } from './core.ts';

type Hosts = ReturnType<NonNullable<MachineDeps['uplinkHosts']>>;

/** `listed` keeps its order. An uplink has the API's own port, which a port forward may change for the recorded address. */
export function withUplinks(peer: PeerView, listed: readonly string[], hosts: Hosts) {
  const { port } = splitAddress(peer.inside_address ?? peer.address);
  const announced = hosts.map(
    ({ ip }) => `${schemeOf(peer.endpoints)}://${formatAddress({ host: ip, port })}`,
  );
  const all = [...new Set([...listed, ...announced])];
  const isStandby = (url: string): boolean =>
    hosts.some(
      ({ ip, standby }) =>
        standby && url.includes(`//${formatAddress({ host: ip, port }).replace(/\d+$/, '')}`),
    );
  return { active: all.filter((url) => !isStandby(url)), standby: all.filter(isStandby) };
}
