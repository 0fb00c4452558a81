/**
 * URLs for the ways to a peer that no address names, so that HTTP clients pool their connections like any others. The names never
 * resolve (RFC 6761). The connector adds TLS if the peer has a certificate.
 */
import type { PeerId } from '../../vocabulary/brand.ts';
import { parsePeerId } from '../../vocabulary/ids.ts';

const SUFFIX = '.held.arctic.invalid';

/** Each generation has its own URL: the pooled connections of an earlier one may have lost their NAT mapping. */
export const heldEndpoint = (peer: PeerId, generation: string): string =>
  `http://${peer}.${generation}${SUFFIX}`;

export const splicedEndpoint = (peer: PeerId, through: PeerId): string =>
  `http://${peer}.${through}${SUFFIX}`;

export const isHeldEndpoint = (endpoint: string): boolean => endpoint.endsWith(SUFFIX);

/** A URL has its host in lower case. */
const peerOf = (label = ''): PeerId | undefined =>
  parsePeerId(label.slice(0, 5) + label.slice(5).toUpperCase());

export function parseHeldHost(host: string): { peer: PeerId; through: PeerId | undefined } | undefined {
  const [peer, through] = host.endsWith(SUFFIX) ? host.split('.', 2).map(peerOf) : [];
  return peer && { peer, through };
}
