/** Which peers have which address. Pure. */
import { isIP } from 'node:net';
import { hexOfAddress } from '../../kernel/rt/cidr.ts';
import type { PeerPorts } from '../../rules/lines.ts';
import type { DataPort } from '../../vocabulary/net/data-ports.ts';

export interface PeerPlace {
  readonly peerId: string;
  /** Its IP addresses by the log. Several sites may list the same private one. */
  readonly listed: readonly string[];
  /** Those with which this host has had traffic of the peer. */
  readonly used: readonly string[];
  readonly ports: readonly DataPort[];
}

export type Owners = ReadonlyMap<
  string,
  PeerPorts & { readonly peers: readonly string[]; readonly at: number }
>;

/** Connections outlast a change of address, and some NATs alternate between addresses. */
const REMEMBERED_MS = 600_000;

/** By address in hex. An address that is in use belongs only to the peers that use it. */
export function ownersOf(places: readonly PeerPlace[], before: Owners, now: number): Owners {
  const claims = (kind: 'listed' | 'used'): Owners => {
    const found = new Map<string, PeerPorts & { peers: string[]; at: number }>();
    for (const place of places)
      for (const ip of new Set(place[kind])) {
        if (isIP(ip) === 0 || ip.includes('%')) continue;
        const address = hexOfAddress(ip).replace(/^0{20}ffff/, '');
        const { peers = [], ports = [] } = found.get(address) ?? {};
        found.set(address, {
          address,
          peers: [...new Set([...peers, place.peerId])],
          ports: [...ports, ...place.ports.filter(({ port }) => (port & 0xffff) === port)],
          at: now,
        });
      }
    return found;
  };
  const remembered = [...before].filter(([, { at }]) => now - at < REMEMBERED_MS);
  return new Map([...remembered, ...claims('listed'), ...claims('used')]);
}
