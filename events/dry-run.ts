/**
 * A dry run has a path of its own. An older agent would ignore a header or a parameter and make the change, but it refuses an
 * unknown path. Members sign the path of a request that they forward.
 */
import { isCidr } from './net/cidr.ts';

export const dryRunPath = (path: string): string => path.replace('/v1/', '/v1/dry-run/');
export const isDryRun = (path: string): boolean => path.startsWith('/v1/dry-run/');

interface Network {
  readonly cidr: string;
  readonly leads_to: readonly string[];
}

/** Of the parameter `networks`. A request's head may have 16 KiB, and a forwarded one holds its path twice. */
export const MAX_NETWORKS_LENGTH = 4_000;

/** The parameter `networks`: `HOST CIDR LEADS_TO...` for each network, or `HOST` for a host without any, between commas. */
export const networksText = (networks: ReadonlyMap<string, readonly Network[]>): string =>
  [...networks]
    .flatMap(([host, own]) =>
      own.length === 0 ? host : own.map(({ cidr, leads_to }) => [host, cidr, ...leads_to].join(' ')),
    )
    .join();

/** Undefined if the text is malformed. */
export function parseNetworks(text: string): Map<string, readonly Network[]> | undefined {
  const networks = new Map<string, readonly Network[]>();
  for (const item of text === '' ? [] : text.split(',')) {
    const [host = '', cidr, ...leads_to] = item.split(' ');
    if (!host.startsWith('peer_') || (cidr !== undefined && !isCidr(cidr))) return undefined;
    networks.set(host, [...(networks.get(host) ?? []), ...(cidr === undefined ? [] : [{ cidr, leads_to }])]);
  }
  return networks;
}
