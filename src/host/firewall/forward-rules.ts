/** Finds the forward rules that a route bypasses: carried TCP ends at the agent, so neither entry nor exit forwards it. */
import type { BypassedRule } from '../../health/facts.ts';
import { varying } from '../../kernel/rule-walk/bits.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { type End, newPacket } from '../../kernel/rule-walk/packet.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { groupByRule } from './bypassed.ts';
import { type CarriedRoute, networksOf, tcpOf } from './traffic.ts';

/** Each pair of an address and a port pattern is evaluated against every rule. */
const MOST_PATTERNS = 64;

/** A route with more patterns counts as a plain one. */
function destinationsOf(route: CarriedRoute): readonly End[] {
  const { addresses, ports } = tcpOf(route);
  return addresses.length * ports.length > MOST_PATTERNS
    ? [{ address: networksOf(route).to, port: varying(2) }]
    : addresses.flatMap((address) => ports.map((port) => ({ address, port })));
}

/** Pure. It errs on the side of naming a rule. */
export function bypassedRules(host: Host, routes: readonly CarriedRoute[]): readonly BypassedRule[] {
  return groupByRule(routes, (route) => {
    const syn = (destination: End) =>
      newPacket({
        kind: 'syn',
        source: { address: networksOf(route).from, port: varying(2) },
        destination,
        arrival: route.arrival ?? 'any',
        departure: route.departure ?? 'any',
        tracking: 'tracked',
        mark: varying(4),
        connectionMark: varying(4),
      });
    return destinationsOf(route).flatMap((end) => walk(host, ['forward'], syn(end)).refusals);
  });
}
