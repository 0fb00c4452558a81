/**
 * A dry run has a path of its own, because members sign the path of a request that they forward.
 */
import { isCidr } from './net/cidr.ts';

export const dryRunPath = (path: string): string => path.replace('/v1/', '/v1/dry-run/');
export const isDryRun = (path: string): boolean => path.startsWith('/v1/dry-run/');

interface Network {
  readonly cidr: string;
  readonly leads_to: readonly string[];
  readonly is_uplink?: true;
  readonly is_main?: true;
  readonly next_hops?: readonly string[];
}

const wordsOf = ({ cidr, leads_to, is_uplink, is_main, next_hops = [] }: Network) =>
  [cidr, leads_to, is_uplink ? 'uplink' : [], is_main ? 'main' : [], next_hops].flat();

function networkOf(cidr: string, words: readonly string[]): Network {
  const next_hops = words.filter((word) => isCidr(`${word}/${word.includes(':') ? 128 : 32}`));
  return {
    cidr,
    leads_to: words.filter((word) => word.startsWith('peer_')),
    ...(words.includes('uplink') && { is_uplink: true }),
    ...(words.includes('main') && { is_main: true }),
    ...(next_hops.length > 0 && { next_hops }),
  };
}

/** Of the parameter `networks`. A request's head may have 16 KiB, and a forwarded one holds its path twice. */
export const MAX_NETWORKS_LENGTH = 4_000;

/** The parameter `networks`: `HOST CIDR WORDS...` for each network, or `HOST` for a host without any, between commas. */
export const networksText = (networks: ReadonlyMap<string, readonly Network[]>): string =>
  [...networks]
    .flatMap(([host, own]) => (own.length === 0 ? host : own.map((one) => [host, ...wordsOf(one)].join(' '))))
    .join();

/** Undefined if the text is malformed. */
export function parseNetworks(text: string): Map<string, readonly Network[]> | undefined {
  const networks = new Map<string, readonly Network[]>();
  for (const item of text === '' ? [] : text.split(',')) {
    const [host = '', cidr, ...words] = item.split(' ');
    if (!host.startsWith('peer_') || (cidr !== undefined && !isCidr(cidr))) return undefined;
    networks.set(host, [
      ...(networks.get(host) ?? []),
      ...(cidr === undefined ? [] : [networkOf(cidr, words)]),
    ]);
  }
  return networks;
}
