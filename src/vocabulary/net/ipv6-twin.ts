/** A route to all of IPv4 means the internet, so a new one comes with a route to all of IPv6. Otherwise half of that traffic would stay unencrypted. */
import type { Cidr } from '../brand.ts';
import { type AnyChoice, choiceText } from './route-choice.ts';

interface Route extends AnyChoice {
  readonly source_cidr?: string | null;
  readonly dest_cidr?: string | null;
  readonly source_site?: string | null;
}

const leadsTo = (route: Route, everywhere: string): boolean =>
  route.dest_cidr === everywhere && (route.source_cidr?.endsWith('/0') ?? true);

/** An IPv4 source says nothing about the clients' IPv6 addresses, so such a route has no twin. */
export const hasIpv6Twin = (route: Route): boolean => leadsTo(route, '0.0.0.0/0');

const keyOf = ({ source_site, protocol, ports }: Route): string =>
  `${source_site ?? ''} ${choiceText({ protocol, ports })}`;

/** The twins of `routes`, apart from those whose traffic one of the entry's `others` takes already. */
export function ipv6Twins<One extends Route>(
  routes: readonly One[],
  others: readonly Route[],
): readonly One[] {
  const taken = new Set(others.filter((other) => leadsTo(other, '::/0')).map(keyOf));
  const lacking = routes.filter((route) => hasIpv6Twin(route) && !taken.has(keyOf(route)));
  return [...new Map(lacking.map((route) => [keyOf(route), route])).values()].map((route) => ({
    ...route,
    source_cidr: null,
    dest_cidr: '::/0' as Cidr,
    ...(route.except_cidrs && { except_cidrs: [] }),
  }));
}
