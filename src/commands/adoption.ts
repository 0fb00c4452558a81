/** Decides whether a host behind NAT goes by the address at which members have reached it. */
import { isIP } from 'node:net';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { PeerView } from '../../projections/views.ts';
import { formatAddress, splitAddress } from '../vocabulary/net/address.ts';
import { schemeOf } from '../vocabulary/net/endpoint.ts';
import type { Sighting } from './contract.ts';
import { decideMove } from './move.ts';
import { MOST_ENDPOINTS } from './peers.ts';

export interface Surroundings {
  readonly sightings: readonly Sighting[];
  /** Whether an interface of this host has the address. */
  readonly isOwn: (host: string) => boolean;
  /** Replaces a private address that the host has lost. */
  readonly uplink: string | undefined;
  /** ADVERTISE_ADDRESS, or the address that an operator has written. */
  readonly advertised?: string | undefined;
}

/** No events while the recorded address stays. */
export function decideAdoption(self: PeerView, around: Surroundings): readonly AnyNewEvent[] {
  const { sightings, isOwn, uplink, advertised } = around;
  const { host: recorded, port } = splitAddress(self.address);
  const wasAdopted = self.inside_address !== undefined;
  const current = sightings.flatMap(({ host, isCurrent }) => (isCurrent ? [host] : [])).sort();
  const own = current.find(isOwn);
  if (advertised !== undefined) {
    const { host } = splitAddress(advertised);
    if (wasAdopted || isIP(host) === 0 || isOwn(host)) return [];
    // A host that joins through the private address may record it for all members, and those outside would lose this host.
    if (isOwn(recorded)) return adoption(self, self.address, advertised);
    // A member behind the same router reaches only the private address.
    return own && self.address === advertised
      ? adoption(self, formatAddress({ host: own, port }), advertised)
      : [];
  }
  if (!wasAdopted && !isOwn(recorded)) return [];

  const translated = current.find((host) => host !== recorded && !isOwn(host));
  // One member that reaches an adopted address keeps it in force, so two that disagree cause no flapping.
  const outer = wasAdopted && current.includes(recorded) ? undefined : translated;
  if (outer === undefined) {
    if (!wasAdopted) return [];
    // A member that is away will need the adopted address when it returns.
    if (own !== undefined && !sightings.some(({ host }) => host === recorded))
      return decideMove(self, own).events;
  }

  const before = self.inside_address ?? self.address;
  const inside = isOwn(splitAddress(before).host) || !uplink ? before : formatAddress({ host: uplink, port });
  const outside = formatAddress({ host: outer ?? recorded, port });
  return outside === self.address && inside === before ? [] : adoption(self, inside, outside);
}

function adoption(self: PeerView, inside: string, outside: string): readonly AnyNewEvent[] {
  const kept = self.endpoints.filter(
    (url) => ![self.address, self.inside_address].some((old) => url.endsWith(`//${old}`)),
  );
  // The private address comes first: a member that reaches it keeps its traffic there.
  const both = [inside, outside].map((address) => `${schemeOf(self.endpoints)}://${address}`);
  const endpoints = [...new Set([...both, ...kept])].slice(0, MOST_ENDPOINTS);
  return [
    { type: 'peer.updated', entity: self.id, data: { address: outside, endpoints } },
    { type: 'peer.address_adopted', entity: self.id, data: { inside, outside } },
  ];
}
