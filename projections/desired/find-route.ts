import { addressHex, isHexIn, networkHex, prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { LINK_LOCAL, type Traffic } from '../../src/vocabulary/net/route-choice.ts';
import type { ClassHead, RouteClass, TableRoute } from './contract.ts';
import { classKey, classOfRoute } from './firewall.ts';
import { keyOfTraffic } from './pieces.ts';
import { skipsLinkLocal } from './precedence.ts';
import { findRow } from './route-table.ts';
import { sharedRoute } from './site-routes.ts';

/** Finds the route of a packet, as the kernel's chains do. The addresses are in hex. */
export function findRoute(
  classes: readonly RouteClass[],
  source: string,
  destination: string,
  { protocol, port }: Traffic,
): TableRoute | undefined {
  const family = source.length === 8 ? 'ipv4' : 'ipv6';
  const keyIn = ({ source_length, dest_length }: ClassHead) =>
    (source_length === null ? '' : networkHex(source, source_length)) +
    (dest_length === null ? '' : networkHex(destination, dest_length));

  function findPiece({ cells, pieces, dest_length }: RouteClass): TableRoute | undefined {
    const length = cells?.find((cell) => findRow(cell.blocks, keyIn(cell)))?.dest_length ?? dest_length;
    for (const step of pieces ?? []) {
      if (step.dest_length !== length || step.reads === 'hidden') continue;
      const found = findRow(step.blocks, keyIn(step) + keyOfTraffic(step.reads, protocol, port));
      if (found !== undefined) return found.row.route;
    }
    return undefined;
  }

  const range = LINK_LOCAL[family];
  const isLinkLocal = networkHex(destination, prefixLength(range)) === addressHex(range);
  for (const one of classes) {
    if (isLinkLocal && skipsLinkLocal(one)) continue;
    if (one.family !== family || one.spared?.some((spared) => findRow(spared.blocks, keyIn(spared))))
      continue;
    const found = one.narrowed ? findPiece(one) : findRow(one.blocks, keyIn(one))?.row;
    if (found === undefined || one.shared?.except.includes(found.addresses)) continue;
    return one.shared ? sharedRoute(one.shared.route, found) : found;
  }
  return undefined;
}

/** The reason why a hub does not carry traffic of another service on, although this route matches. `destination` is in hex. */
export function whyNotOnward(
  classes: readonly RouteClass[],
  route: TableRoute,
  destination: string,
): 'home' | 'kept' | undefined {
  const key = classKey(classOfRoute(route));
  const one = classes.find((each) => (each.kept ?? each.home) && classKey(each) === key);
  if (isHexIn(one?.home, destination)) return 'home';
  return one?.kept?.includes(route.dest_cidr) ? 'kept' : undefined;
}
