import { createHash } from 'node:crypto';
import { choiceText, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { sha256 } from '../digest.ts';
import type { ClassRoute, DesiredServices, RouteClass, SortedClass } from './contract.ts';

/** Sums of SHA-256 modulo 2^256 do not depend on order, so one route is added or removed without reading the others. */
export function addToSum(sum: bigint, text: string, sign: 1 | -1): bigint {
  const term = BigInt(`0x${sha256(text)}`);
  return BigInt.asUintN(256, sign === 1 ? sum + term : sum - term);
}

export const routeText = (route: ClassRoute): string =>
  `${route.key} ${route.service_id} ${route.number} ${route.source_cidr} ${route.dest_cidr}${isNarrowed(route) ? ` ${choiceText(route)} ${route.priority}` : ''}`;

export type SummedClass = Omit<SortedClass<unknown>, 'blocks'> & {
  readonly spared?: readonly SummedClass[];
} & Pick<RouteClass, 'kept' | 'home' | 'local_sum'>;

/** A class as digests cover it. */
export const summaryOf = (one: SummedClass): readonly unknown[] => [
  one.family,
  one.source_length,
  one.dest_length,
  one.size,
  one.sum,
  ...(one.site_length === undefined ? [] : [one.site_length]),
  ...(one.spared ?? []).map(summaryOf),
  ...(one.kept ?? []),
  ...(one.home === undefined ? [] : [one.home]),
  ...(one.local_sum === undefined ? [] : [one.local_sum]),
];

/** Returns the function that gives the SHA-256 of a firewall with these services. They are hashed only once. */
export function firewallDigester({ services, transparent_exit, ...optional }: DesiredServices['firewall']) {
  const start = createHash('sha256').update(`[${JSON.stringify(services)},`);
  return (classes: readonly SummedClass[]): string =>
    start
      .copy()
      .update(
        JSON.stringify([classes.map(summaryOf), transparent_exit, ...Object.entries(optional)]).slice(1),
      )
      .digest('hex');
}
