/** The lines that a host's default routes lead to, as names of uplinks. Pure. */

import { isInternalInterface } from '../../projections/desired/site-networks.ts';
import type { Link } from '../kernel/contract.ts';
import { faultOfUplinks, MOST_UPLINKS } from '../vocabulary/net/uplinks.ts';
import { type HostSnapshot, mainDefaults } from './snapshot.ts';

/** A VPN runs over a line, and is none. */
const isLine = ({ name, kind, up }: Link): boolean =>
  up && !isInternalInterface(name) && kind !== 'tun' && kind !== 'wireguard';

/** The preferred one first. One line may have an interface for each family, so only the family with more lines counts. */
export function defaultLines({ routes, links }: Pick<HostSnapshot, 'routes' | 'links'>): readonly string[] {
  const [ipv4 = [], ipv6 = []] = ['0.0.0.0/0', '::/0'].map((anywhere) => {
    const hops = mainDefaults({ routes })
      .filter(({ destination }) => destination === anywhere)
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
