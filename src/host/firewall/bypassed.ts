import type { BypassedRule } from '../../health/facts.ts';
import type { Place } from '../../kernel/rule-walk/host.ts';
import { chainFacts, ruleName } from './names.ts';
import { type CarriedRoute, describe } from './traffic.ts';

/** Lists each rule once, with the routes that bypass it. */
export function groupByRule(
  routes: readonly CarriedRoute[],
  rulesOf: (route: CarriedRoute) => readonly Place[],
): readonly BypassedRule[] {
  const found = new Map<string, BypassedRule & { readonly routes: string[] }>();
  for (const route of routes)
    for (const place of rulesOf(route)) {
      const name = ruleName(place);
      const rule = found.get(name) ?? {
        ...chainFacts(place),
        position: place.position,
        routes: [] as string[],
      };
      found.set(name, rule);
      rule.routes.push(describe(route));
    }
  return [...found.values()];
}
