/** The host's settings for names, from hosts(5) and resolv.conf(5). */
import { isIP } from 'node:net';

/** Empty for a file that cannot be read. */
export type ReadText = (path: string) => Promise<string>;

/** Where systemd-resolved, NetworkManager, dnsmasq and pppd list the servers behind a local stub. */
const UPSTREAM_FILES = [
  '/run/systemd/resolve/resolv.conf',
  '/run/NetworkManager/no-stub-resolv.conf',
  '/run/dnsmasq/resolv.conf',
  '/etc/ppp/resolv.conf',
];
/** The C library reads no more. */
const MAX_SERVERS = 3;

export interface NameServers {
  /** Those that the host's programs ask. */
  readonly own: readonly string[];
  /** Those that a query can reach over an uplink. */
  readonly remote: readonly string[];
  /** The full names to ask for, in order. */
  readonly names: readonly string[];
}

const linesOf = (text: string): string[][] =>
  text.split('\n').map((line) =>
    line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/),
  );

const serversIn = (lines: readonly string[][]): string[] =>
  lines.flatMap(([key, address = '']) => (key === 'nameserver' && isIP(address) !== 0 ? [address] : []));

export const isInHostsFile = async (host: string, read: ReadText): Promise<boolean> =>
  linesOf((await read('/etc/hosts')).toLowerCase()).some((words) => words.includes(host.toLowerCase(), 1));

function fullNames(host: string, lines: readonly string[][]): string[] {
  if (host.endsWith('.')) return [host.slice(0, -1)];
  const domains = lines.findLast(([key]) => key === 'search' || key === 'domain')?.slice(1) ?? [];
  const searched = domains.flatMap((domain) =>
    domain === '.' ? [] : `${host}.${domain.replace(/\.$/, '')}`,
  );
  const ndots = lines.flat().findLast((word) => /^ndots:\d+$/.test(word)) ?? 'ndots:1';
  return host.split('.').length > Number(ndots.slice(6)) ? [host, ...searched] : [...searched, host];
}

export async function readNameServers(host: string, read: ReadText): Promise<NameServers> {
  const lines = linesOf(await read('/etc/resolv.conf'));
  const own = serversIn(lines).slice(0, MAX_SERVERS);
  const all = [...own];
  for (const path of UPSTREAM_FILES) all.push(...serversIn(linesOf(await read(path))));
  return {
    own: own.length > 0 ? own : ['127.0.0.1'],
    remote: all.filter((address) => !/^(127\.|::1$)/.test(address)),
    names: fullNames(host, lines),
  };
}
