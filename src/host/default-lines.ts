/** The lines that a host's default routes lead to, as names of uplinks. Pure. */
import { faultOfUplinks, MOST_UPLINKS } from '../../events/net/uplinks.ts';
import { isInternalInterface } from '../../projections/desired/site-networks.ts';
import type { Link, Route } from '../kernel/contract.ts';

/** A VPN runs over a line, and is none. */
const isLine = ({ name, kind, up }: Link): boolean =>
  up && !isInternalInterface(name) && kind !== 'tun' && kind !== 'wireguard';

/**
 * The preferred one first. One line may have an interface for each family, so only the family with more lines counts.
 * @param routes of the main table
 */
export function defaultLines(routes: readonly Route[], links: readonly Link[]): readonly string[] {
  const [ipv4 = [], ipv6 = []] = ['0.0.0.0/0', '::/0'].map((anywhere) => {
    const hops = routes
      .filter(({ type, destination }) => type === 'unicast' && destination === anywhere)
      .sort((a, b) => a.metric - b.metric)
      .flatMap((route) => route.nextHops ?? [route]);
    const names = hops.flatMap(({ oif, gateway }) => {
      const link = links.find(({ index }) => index === oif);
      if (link === undefined || !isLine(link)) return [];
      const isShared = hops.some((other) => other.oif === oif && other.gateway !== gateway);
      return isShared && gateway !== undefined ? `${link.name}@${gateway}` : link.name;
    });
    return [...new Set(names)].filter((name) => faultOfUplinks({ uplinks: [name] }) === undefined);
  });
  return (ipv6.length > ipv4.length ? ipv6 : ipv4).slice(0, MOST_UPLINKS);
}
