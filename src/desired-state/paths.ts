/** The paths from the uplinks of this host to those of a peer. Pure. */
import { isIPv6 } from 'node:net';
import { uplinkMark } from '../../projections/desired/marks.ts';
import { cidrOf, isPublic } from '../../projections/desired/public-address.ts';
import { exitsOf } from '../../projections/desired/relevant.ts';
import type { Views } from '../../projections/views.ts';
import type { EnginePath } from '../engines/contract.ts';
import type { OwnUplinks, UplinkState } from '../reconcilers/uplinks/contract.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';
import { pathNumber, uplinksOf } from '../vocabulary/net/uplinks.ts';
import { leadsToPeers } from './choose-address.ts';

/** An uplink of either host, with the addresses that it has or has announced. */
export type End = Pick<UplinkState, 'number' | 'standby' | 'addresses'>;

const UNDECLARED: End = { number: 0, standby: false, addresses: [] };

const hasFamilyOf = ({ addresses }: End, ip: string): boolean =>
  addresses.some((source) => isIPv6(source) === isIPv6(ip));

/** The uplinks that can send to this address now. None if the host reaches it without one. */
export const uplinksTo = (own: OwnUplinks, ip: string): readonly End[] =>
  isBesideUplinks(own, ip) ? [] : own.uplinks.filter((uplink) => hasFamilyOf(uplink, ip));

/** Whether the host reaches this address without a declared uplink, as on its LAN or in a VPN. */
function isBesideUplinks({ networks }: OwnUplinks, ip: string): boolean {
  const lengthOf = (cidr: string): number => Number(cidr.slice(cidr.indexOf('/') + 1));
  const [longest] = networks
    .filter(({ cidr }) => isWithin(cidrOf(ip), cidr))
    .sort((a, b) => lengthOf(b.cidr) - lengthOf(a.cidr));
  return longest?.byUplink === false;
}

/** A path with the addresses that may lead to its far end. The first is its `ip`. */
export interface PlannedPath extends EnginePath {
  readonly candidates: readonly string[];
}

/**
 * Undefined while neither host has uplinks. `inUse` is the address at which the peer is dialed without them, and `listed` are its
 * others. Each belongs to the uplink that has announced it, and otherwise to the first one, as a port forward.
 */
export function pathsTo(
  own: OwnUplinks,
  peer: readonly End[],
  inUse: string | undefined,
  listed: readonly string[] = [],
): PlannedPath[] | undefined {
  if (own.uplinks.length === 0 && peer.length === 0) return undefined;
  const [near, far] = [own.uplinks, peer].map((ends) => (ends.length > 0 ? ends : [UNDECLARED])) as [
    End[],
    End[],
  ];
  const owner = far.find(({ addresses }) => inUse !== undefined && addresses.includes(inUse)) ?? far[0];
  if (inUse !== undefined && isBesideUplinks(own, inUse)) {
    const number = pathNumber(near[0]?.number ?? 0, owner?.number ?? 0);
    return [{ number, mark: uplinkMark(0), ip: inUse, standby: false, candidates: [inUse] }];
  }
  const mayLead = (ip: string): boolean => leadsToPeers(ip) && !isBesideUplinks(own, ip);
  // A private address beside a public one is behind NAT.
  const mayDial = (ip: string): boolean =>
    mayLead(ip) && (isPublic(ip) || inUse === undefined || !isPublic(inUse));
  const unannounced = listed.filter((ip) => !far.some(({ addresses }) => addresses.includes(ip)));
  const isOtherFamily = (ip: string): number => Number(isIPv6(ip) !== isIPv6(inUse ?? ''));

  // As after a mistyped name. The first uplink then stands for the host's own routing.
  const isStranded = own.uplinks.every(({ fault }) => fault !== null);

  return near.flatMap((from) => {
    // An uplink without an address keeps its paths, and its table refuses the packets.
    const canSend = (ip: string): boolean => from.addresses.length === 0 || hasFamilyOf(from, ip);
    const taken = new Set([inUse]);
    return far.map((to) => {
      const known = [...to.addresses, ...(to === owner ? unannounced : [])]
        .filter((ip) => !taken.has(ip) && mayLead(ip))
        .sort((a, b) => isOtherFamily(a) - isOtherFamily(b));
      const likely = [...(to === owner && inUse !== undefined ? [inUse] : []), ...known.filter(mayDial)];
      const ip = likely.find(canSend);
      taken.add(ip);
      return {
        number: pathNumber(from.number, to.number),
        mark: uplinkMark(isStranded && from === near[0] ? 0 : from.number),
        ...(ip !== undefined && { ip }),
        standby: from.standby || to.standby,
        candidates: ip === undefined ? [] : [...new Set([...likely, ...known])].filter(canSend),
      };
    });
  });
}

/** For each member, the paths that one of its uplinks has to all peers with which it shares a service. */
export function pathsPerUplink(views: Pick<Views, 'peers' | 'services'>): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  const pairs = new Set<string>();
  const count = (host: PeerId, partner: PeerId): void => {
    if (pairs.has(`${host} ${partner}`)) return;
    pairs.add(`${host} ${partner}`);
    const ends = Math.max(1, uplinksOf(views.peers.get(partner) ?? {}).length);
    counts.set(host, (counts.get(host) ?? 0) + ends);
  };
  for (const service of views.services.list())
    for (const exit of exitsOf(views, service)) {
      count(service.source_peer_id, exit);
      count(exit, service.source_peer_id);
    }
  return counts;
}
