/** The addresses at which another branch may be reached, and the pace at which they are tried. Pure. */
import { isIP, isIPv6 } from 'node:net';
import { isPublic } from '../../projections/desired/public-address.ts';
import { leadsToPeers } from '../desired-state/choose-address.ts';
import type { Introduction } from '../gossip/contract.ts';
import type { DataEndpoint } from '../vocabulary/net/data-ports.ts';

export interface Candidate {
  readonly ip: string;
  readonly tunnel_port: number;
  readonly relay_port: number;
}

/** Each address gets a datagram of 32 bytes at these times, ms. The later ones cover loss, and a peer that begins late. */
const KNOCKS_AT = [0, 300, 900, 2_000, 4_000];
/** Between two addresses. A better one thus wins, and both ends settle on the same. */
const STAGGER_MS = 200;

/** The best first, and at most five. All are hints: only an answer under the pair's keys moves traffic. */
export function candidatesOf({ offer, seen, own_ip }: Introduction, recorded: DataEndpoint | undefined) {
  const { tunnel_port, relay_port } = offer;
  // A private address means something only behind the same router.
  const mayLead = (ip: string): boolean => isPublic(ip) || (seen !== undefined && seen.ip === own_ip);
  const own = offer.addresses.filter((ip) => isIP(ip) !== 0 && (isIPv6(ip) || mayLead(ip)));
  const all: Candidate[] = own.map((ip) => ({ ip, tunnel_port, relay_port }));
  if (seen !== undefined)
    all.push(
      { ip: seen.ip, tunnel_port: seen.tunnel_port, relay_port: seen.relay_port ?? relay_port },
      { ip: seen.ip, tunnel_port, relay_port },
    );
  if (recorded && isIP(recorded.host) !== 0 && (recorded.host === seen?.ip || isPublic(recorded.host)))
    all.push({ ip: recorded.host, tunnel_port: recorded.tunnel_port, relay_port: recorded.tproxy_port });
  return all
    .filter(({ ip }) => isIP(ip) !== 0 && leadsToPeers(ip))
    .filter((one, at, rest) => rest.findIndex((other) => isAt(other, one.ip, one.tunnel_port)) === at);
}

export const isAt = (candidate: Candidate, ip: string, port: number): boolean =>
  candidate.ip === ip && candidate.tunnel_port === port;

/** The knocks in the order of their times. */
export const knocksFor = (candidates: readonly Candidate[]) =>
  candidates
    .flatMap((to, rank) => KNOCKS_AT.map((ms) => ({ to, afterMs: ms + rank * STAGGER_MS })))
    .sort((a, b) => a.afterMs - b.afterMs);
