import type { Condition, Instance } from '../contract.ts';
import type { BypassedRule } from '../facts.ts';

const NAMED = 3;

function some(items: readonly string[]): string {
  const all = [...new Set(items)];
  return all.slice(0, NAMED).join(', ') + (all.length > NAMED ? ` and ${all.length - NAMED} more` : '');
}

/** One for each chain: a firewall may have hundreds of rules. */
function byChain(
  rules: readonly BypassedRule[],
  tell: (rule: BypassedRule, names: string, routes: string) => Instance,
): readonly Instance[] {
  const chains = new Map(rules.map((rule) => [`${rule.table} ${rule.chain}`, rule]));
  return [...chains].map(([subject, first]) => {
    const { table, chain } = first;
    const own = rules.filter((rule) => rule.table === table && rule.chain === chain);
    const names = some(
      own.map(({ position }) => (position === null ? 'the drop policy' : `rule ${position}`)),
    );
    const routes = some(own.flatMap((rule) => rule.routes.map((route) => `the route ${route}`)));
    return { subject, ...tell(first, names, routes) };
  });
}

export const FORWARD_RULES_BYPASSED: Condition = {
  code: 'host-forward-rules-bypassed',
  severity: 'warning',
  area: 'kernel',
  summary: "A route carries TCP past a rule of the host's forward chain.",
  symptoms: [],
  dependsOn: ['host-no-privilege'],
  detect: ({ bypassedRules }) =>
    bypassedRules &&
    byChain(bypassedRules, ({ table, chain, listing }, names, routes) => ({
      text: `TCP on ${routes} bypasses ${names} in the forward chain ${chain} of table ${table}. Ports that the chain refuses are open through Arctic.`,
      remedy: `Read the rules with '${listing}'. If they must apply to this traffic, move them to a prerouting chain on the entry, or narrow the route.`,
    })),
};

export const TRANSLATION_MISSED: Condition = {
  code: 'host-translation-missed',
  severity: 'warning',
  area: 'kernel',
  summary: 'Carried TCP misses a destination NAT rule of the exit.',
  symptoms: ['Traffic is not being routed'],
  dependsOn: ['host-no-privilege'],
  detect: ({ missedTranslations }) =>
    missedTranslations &&
    byChain(missedTranslations, ({ table, chain, listing }, names, routes) => ({
      text: `TCP on ${routes} misses the destination NAT of ${names} in the chain ${chain} of table ${table}: this exit dials the untranslated address.`,
      remedy: `Read the rules with '${listing}'. Add the same translation, without a match on the incoming interface, to a nat chain on the output hook (iptables: -t nat -A OUTPUT).`,
    })),
};
