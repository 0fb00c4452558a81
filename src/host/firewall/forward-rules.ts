/** Finds the forward rules that a route bypasses: carried TCP ends at the agent, so neither entry nor exit forwards it. */
import type { BypassedRule } from '../../health/facts.ts';
import { varying } from '../../kernel/rule-walk/bits.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { newPacket } from '../../kernel/rule-walk/packet.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { chainFacts, ruleName } from './names.ts';
import { type CarriedRoute, describe, networksOf } from './traffic.ts';

/** Pure. It errs on the side of naming a rule. */
export function bypassedRules(host: Host, routes: readonly CarriedRoute[]): readonly BypassedRule[] {
  const found = new Map<string, BypassedRule & { readonly routes: string[] }>();
  for (const route of routes) {
    const { from, to } = networksOf(route);
    const syn = newPacket({
      kind: 'syn',
      source: { address: from, port: varying(2) },
      destination: { address: to, port: varying(2) },
      arrival: route.arrival ?? 'any',
      departure: route.departure ?? 'any',
      tracking: 'tracked',
      mark: varying(4),
      connectionMark: varying(4),
    });
    for (const refusal of walk(host, ['forward'], syn).refusals) {
      const rule = found.get(ruleName(refusal)) ?? {
        ...chainFacts(refusal),
        position: refusal.position,
        routes: [] as string[],
      };
      rule.routes.push(describe(route));
      found.set(ruleName(refusal), rule);
    }
  }
  return [...found.values()];
}
