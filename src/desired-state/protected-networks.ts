/**
 * A host remembers every remote network that it has protected, because clients go on sending to it when its service, its site or the
 * whole log is gone. Only a release ends that. Pure.
 */

import type { DefaultRoutes, ProtectedNetwork, Protection } from '../../projections/desired/contract.ts';
import { sortedBy } from '../../projections/desired/guarded-routes.ts';
import type { ConfiguredProtection } from '../../projections/desired/protection.ts';
import type { Cidr } from '../vocabulary/brand.ts';
import { prefixLength } from '../vocabulary/net/cidr.ts';
import { networkIndex } from '../vocabulary/net/network-index.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';

export interface Protected {
  /** The remembered networks that no site and no route has now. */
  readonly former: readonly ProtectedNetwork[];
  /** Those that the last check blocks. */
  readonly blocked: readonly ProtectedNetwork[];
  readonly open: readonly Cidr[];
}

export const NOTHING_PROTECTED: Protected = { former: [], blocked: [], open: [] };

const whole = (cidr: Cidr): ProtectedNetwork => ({ cidr });
const sorted = (all: readonly ProtectedNetwork[]) => sortedBy(all, ({ cidr, source }) => `${cidr} ${source}`);

/**
 * `remembered` has all that the host must still know after it has lost its log.
 * @param released the networks that operators have released since `before`
 */
export function protectedAfter(
  before: readonly ProtectedNetwork[],
  configured: ConfiguredProtection,
  released: readonly Cidr[],
): Protected & { readonly remembered: readonly ProtectedNetwork[] } {
  const { sites, left, routed } = configured;
  if ([before, sites, left, routed].every(({ length }) => length === 0))
    return { ...NOTHING_PROTECTED, remembered: [] };
  const { released: given, open } = configured.exceptions();
  const [clients, carried] = [routed.filter((one) => one.is_client), routed.filter((one) => !one.is_client)];
  const present = [...sites.map(whole), ...carried];
  // A service that only ends here takes none of the traffic that this site sends to its entry.
  const isClient = networkIndex(clients.map(({ cidr }) => cidr)).covers;
  const anySource = networkIndex(present.flatMap(({ cidr, source }) => (source ? [] : cidr)));
  const bySource = present.flatMap(({ cidr, source }) => (source ? { cidr, source } : []));
  const isPresent = ({ cidr, source, is_client }: ProtectedNetwork): boolean =>
    anySource.covers(cidr) ||
    (is_client === true && isClient(cidr)) ||
    (source !== undefined &&
      bySource.some((one) => isWithin(cidr, one.cidr) && isWithin(source, one.source)));
  const [isReleased, isGiven] = [networkIndex(released).covers, networkIndex(given).has];
  const former = sorted([
    ...before.filter((one) => !isReleased(one.cidr) && !isGiven(one.cidr) && !isPresent(one)),
    ...left.map(whole),
  ]);
  const blocked = sorted([...former, ...sites.map(whole)]);
  const isBlocked = networkIndex(blocked.map(({ cidr }) => cidr)).covers;
  return {
    remembered: sorted([...clients, ...blocked, ...carried]),
    former,
    blocked,
    open: sortedBy(open.filter(isBlocked), String),
  };
}

export function protectionOf({ blocked, open }: Protected, defaults: DefaultRoutes): Protection | undefined {
  if (blocked.length === 0) return undefined;
  const routed = defaults.routed.filter(networkIndex(blocked.map(({ cidr }) => cidr)).overlaps);
  return { networks: blocked, open, defaults: { ...defaults, routed } };
}

/** The network for which the last check keeps this traffic off the default route. Both addresses are host prefixes. */
export function blockingNetwork(
  { blocked, open }: Protected,
  destination: Cidr,
  source: Cidr | undefined,
): ProtectedNetwork | undefined {
  const [found] = blocked
    .filter((one) => isWithin(destination, one.cidr))
    .filter((one) => one.source === undefined || source === undefined || isWithin(source, one.source))
    .sort((a, b) => prefixLength(b.cidr) - prefixLength(a.cidr));
  return found && !open.some((cidr) => isWithin(destination, cidr) && isWithin(cidr, found.cidr))
    ? found
    : undefined;
}
