import { addressHex, prefixLength } from '../src/vocabulary/net/cidr.ts';
import {
  type AnyChoice,
  destinationOf,
  portRanges,
  protocolsOf,
} from '../src/vocabulary/net/route-choice.ts';
import { classOfRoute } from './desired/firewall.ts';
import { compareClasses } from './desired/precedence.ts';

type Route = Parameters<typeof classOfRoute>[0] & AnyChoice;

/** The leading bits of a network. Two networks overlap if one text begins with the other. */
function bitsOf(cidr: string | null): string {
  if (cidr === null) return '';
  const hex = addressHex(cidr);
  return BigInt(`0x${hex}`)
    .toString(2)
    .padStart(hex.length * 4, '0')
    .slice(0, prefixLength(cidr));
}

/** The traffic of a route, in a form that is quick to compare. */
export function trafficOf(route: Route) {
  const head = classOfRoute(route);
  return {
    head,
    source: bitsOf(route.source_cidr),
    destination: bitsOf(destinationOf(route)),
    exceptions: route.except_cidrs?.map(bitsOf) ?? [],
    protocols: protocolsOf(route, head.family),
    ports: portRanges(route.ports),
  };
}
type Traffic = ReturnType<typeof trafficOf>;

const overlap = (a: string, b: string): boolean => a.startsWith(b) || b.startsWith(a);
/** An empty list means all. */
const meet = <T>(a: readonly T[], b: readonly T[], same: (x: T, y: T) => boolean): boolean =>
  a.length === 0 || b.length === 0 || a.some((x) => b.some((y) => same(x, y)));

/** Whether a route takes traffic from a locked route of the same entry, or would with a higher priority. */
export const takesFrom = (route: Traffic, locked: Traffic): boolean =>
  route.head.family === locked.head.family &&
  overlap(route.destination, locked.destination) &&
  overlap(route.source, locked.source) &&
  compareClasses(route.head, locked.head) <= 0 &&
  !locked.exceptions.some((exception) => route.destination.startsWith(exception)) &&
  meet(route.protocols, locked.protocols, (x, y) => x === y) &&
  meet(route.ports, locked.ports, (x, y) => x[0] <= y[1] && y[0] <= x[1]);
