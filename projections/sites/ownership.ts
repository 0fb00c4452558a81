/** The owner of each declared network: a site, or a peer that has client networks and is no gateway. Pure. */

import type { PeerId } from '../../src/vocabulary/brand.ts';
import { bitsOf } from '../../src/vocabulary/net/cidr.ts';
import { LINK_LOCAL, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import type { Views } from '../views.ts';
import { hasDeparted } from './view.ts';

export interface Owner {
  readonly id: string;
  readonly name: string;
  readonly isSite: boolean;
  readonly gateways: readonly PeerId[];
  readonly networks: readonly string[];
}

export interface OwnedNetwork {
  readonly owner: Owner;
  readonly cidr: string;
}

/** `inner` is equal to `outer`, or a part of it. */
export interface Overlap {
  readonly outer: OwnedNetwork;
  readonly inner: OwnedNetwork;
}

export const ownersIn = (views: Pick<Views, 'sites' | 'peers'>): readonly Owner[] => [
  ...views.sites().all.map((site) => ({ ...site, isSite: true })),
  ...views.peers
    .list()
    .filter((peer) => peer.site_id === undefined && !hasDeparted(peer))
    .map(({ id, name, client_networks = [] }) => ({
      id,
      name,
      isSite: false,
      gateways: [id],
      networks: client_networks,
    })),
];

export const ownedNetworks = (owners: readonly Owner[]): readonly OwnedNetwork[] =>
  owners.flatMap((owner) => owner.networks.map((cidr) => ({ owner, cidr })));

/** The pairs of overlapping networks that have different owners. */
export function overlapsAmong(networks: readonly OwnedNetwork[]): readonly Overlap[] {
  // In the order of their bits, a network directly precedes its parts.
  const sorted = networks
    .map((network) => ({ network, bits: bitsOf(network.cidr) }))
    .sort((a, b) => Number(a.bits > b.bits) - Number(a.bits < b.bits));
  let around: typeof sorted = [];
  return sorted.flatMap((one) => {
    around = [...around.filter(({ bits }) => one.bits.startsWith(bits)), one];
    return around
      .filter(({ network }) => network.owner.id !== one.network.owner.id)
      .map(({ network }) => ({ outer: network, inner: one.network }));
  });
}

/** Unspecified, loopback, link-local and multicast addresses. A route to one of them leads to the exit itself or its metadata service. */
const NO_SITE = [
  '0.0.0.0/8',
  '127.0.0.0/8',
  '224.0.0.0/4',
  '::/127',
  '::ffff:0:0/96',
  'ff00::/8',
  ...Object.values(LINK_LOCAL),
];

export const isReserved = (cidr: string): boolean => NO_SITE.some((range) => overlaps(cidr, range));
