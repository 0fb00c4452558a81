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
    "A firewall rule in the host's forward chain has no effect on TCP traffic that Arctic carries, because that traffic skips the forward chain.",
  dependsOn: ['host-no-privilege'],
  detect: ({ bypassedRules }) =>
    bypassedRules &&
    byChain(bypassedRules, ({ table, chain, listing }, names, routes) => ({
      text: `TCP on ${routes} bypasses ${names} in the forward chain ${chain} of table ${table}. Ports that the chain blocks are reachable through Arctic.`,
      steps: [
        asRoot('Review the rules.', listing),
        asRoot(
          'To keep blocking this traffic, move the firewall rules to a prerouting chain on the entry, or exclude the blocked ports from the Arctic route.',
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
          "Add the same DNAT rule to a NAT output chain (with iptables, use '-t nat -A OUTPUT'). In the new rule, do not match on the incoming interface.",
        ),
      ],
    })),
};
