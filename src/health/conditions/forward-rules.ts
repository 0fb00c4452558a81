import { asRoot } from '../../../events/remedy.ts';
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
  summary:
    "Carried TCP does not pass through the host's forward chain, so a rule in that chain no longer blocks it.",
  dependsOn: ['host-no-privilege'],
  detect: ({ bypassedRules }) =>
    bypassedRules &&
    byChain(bypassedRules, ({ table, chain, listing }, names, routes) => ({
      text: `TCP on ${routes} bypasses ${names} in the forward chain ${chain} of table ${table}. Ports that the chain blocks are reachable through Arctic.`,
      steps: [
        asRoot('Review the rules.', listing),
        asRoot(
          'If they must apply to this traffic, move them to a prerouting chain on the entry, or narrow the route.',
        ),
      ],
    })),
};

export const TRANSLATION_MISSED: Condition = {
  code: 'host-translation-missed',
  severity: 'warning',
  area: 'kernel',
  summary:
    'The exit opens its own connections to the servers, so a destination NAT rule in prerouting does not apply to carried TCP.',
  symptoms: ['Traffic is not being routed'],
  dependsOn: ['host-no-privilege'],
  detect: ({ missedTranslations }) =>
    missedTranslations &&
    byChain(missedTranslations, ({ table, chain, listing }, names, routes) => ({
      text: `TCP on ${routes} misses the destination NAT of ${names} in the chain ${chain} of table ${table}: this exit connects to the untranslated address.`,
      steps: [
        asRoot('Review the rules.', listing),
        asRoot(
          'Add the same translation to a nat chain on the output hook (iptables: -t nat -A OUTPUT). Leave out any match on the incoming interface.',
        ),
      ],
    })),
};
