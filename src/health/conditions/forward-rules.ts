import { subjectFor } from '../../vocabulary/closed-gateway.ts';
import { asOperator, asRoot, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Condition, Instance } from '../contract.ts';
import type { BypassedRule, FirewallObstacle } from '../facts.ts';

const NAMED = 3;

function some(items: readonly string[]): string {
  const all = [...new Set(items)];
  return all.slice(0, NAMED).join(', ') + (all.length > NAMED ? ` and ${all.length - NAMED} more` : '');
}

/** One for each chain: a firewall may have hundreds of rules. */
function byChain<Rule extends BypassedRule>(
  rules: readonly Rule[],
  tell: (rule: Rule, names: string, routes: string, all: readonly Rule[]) => Instance,
): readonly Instance[] {
  const chains = new Map(rules.map((rule) => [`${rule.table} ${rule.chain}`, rule]));
  return [...chains].map(([subject, first]) => {
    const { table, chain } = first;
    const own = rules.filter((rule) => rule.table === table && rule.chain === chain);
    const names = some(
      own.map(({ position }) => (position === null ? 'the drop policy' : `rule ${position}`)),
    );
    const routes = some(own.flatMap((rule) => rule.routes.map((route) => `the route ${route}`)));
    return { subject, ...tell(first, names, routes, own) };
  });
}

export const obstacleText = ({ table, chain, refuses, reversePath, program }: FirewallObstacle): string =>
  `${program ?? `the chain ${chain} of table ${table}`} ${reversePath ? 'has a strict reverse path filter' : 'drops unexpected packets'} and has no rule for ${refuses}.`;

export const FIREWALL_OBSTRUCTS: Condition = {
  code: 'host-firewall-obstructs',
  severity: 'warning',
  area: 'kernel',
  summary:
    "This host's firewall blocks traffic that Arctic carries. 'arctic doctor' prints the commands for ufw, firewalld, Docker, nftables or iptables. The severity is 'critical' while no client gets in or out.",
  symptoms: ['Traffic is not being routed', 'Connection timeout'],
  detect({ kernel }) {
    const { obstacles, closed = [], joinsObstacles } = kernel ?? {};
    const isOneWay = closed.includes('outward') !== closed.includes('inward');
    const severity = closed.length === 0 || isOneWay ? 'warning' : 'critical';
    if (!obstacles?.length || !joinsObstacles)
      return obstacles?.map((one) => ({
        subject: `${one.table} ${one.chain}`,
        severity,
        text: obstacleText(one),
        steps: one.steps,
      }));
    return [
      {
        subject: subjectFor(closed),
        severity,
        text: obstacles.map(obstacleText).join(' Also, '),
        steps: obstacles.flatMap(({ steps }) => steps),
      },
    ];
  },
};

export const INTERNET_BLOCKED: Condition = {
  code: 'host-firewall-blocks-internet',
  severity: 'warning',
  area: 'kernel',
  summary:
    "The firewall of the hub or the standby hub drops the internet traffic of the sites with '--internet-through hub'.",
  symptoms: ['Connection timeout'],
  detect: ({ internetExit }) =>
    internetExit?.obstacles.map(({ table, chain, program, steps }) => ({
      subject: `${table} ${chain}`,
      text: `${some(internetExit.sites)} cannot reach the internet through this host: ${program ?? `the chain ${chain} of table ${table}`} drops the traffic from the tunnels to the uplink.`,
      steps,
    })),
};

export const LAN_CLOSED: Condition = {
  code: 'host-firewall-closes-lan',
  severity: 'info',
  area: 'kernel',
  summary: "This host's firewall keeps one LAN of its site from the other sites.",
  symptoms: ['Connection timeout'],
  detect: ({ closedLans }) =>
    closedLans?.map(({ device, networks, steps }) => ({
      subject: device,
      text: `the firewall blocks all TCP between ${device} (${some(networks)}) and the other sites.`,
      steps,
    })),
};

export const FORWARD_RULES_BYPASSED: Condition = {
  code: 'host-forward-rules-bypassed',
  severity: 'warning',
  area: 'kernel',
  summary:
    "A rule in the host's forward chain has no effect on the TCP that Arctic carries, because the peer has '--forward-rules skip'.",
  detect: ({ bypassedRules, ownRole, kernel }) =>
    bypassedRules &&
    byChain(bypassedRules, ({ table, chain, listing }, names, routes, all) => ({
      text: `TCP on ${routes} skips ${names} in the forward chain ${chain} of table ${table}. With '--forward-rules apply', the chain would block ${some(all.flatMap(({ ways }) => ways))}.`,
      steps: [
        asRoot('Review the rules.', listing),
        ...(kernel?.obstacles.some(({ refuses }) => refuses === 'traffic of tunnels')
          ? [step('Allow the traffic that should pass. See host-firewall-obstructs.')]
          : []),
        asOperator(
          'Apply the rules to TCP.',
          `arctic peers update ${shellWord(ownRole?.name ?? 'PEER')} --forward-rules apply`,
        ),
      ],
    })),
};

export const FLOWTABLE: Condition = {
  code: 'host-flowtable',
  severity: 'info',
  area: 'kernel',
  summary:
    "An nftables flowtable forwards established flows past Arctic's rules. A flow that began before its route existed stays unencrypted, even with 'reject'.",
  symptoms: ['Traffic goes past a service'],
  detect: ({ offloadingRules }) =>
    offloadingRules?.map(({ rule, listing }) => ({
      subject: rule,
      text: `${rule} adds flows to a flowtable. Their packets skip Arctic's rules, so a new route, 'reject' or an access rule may miss a running flow.`,
      steps: [
        asRoot('Review the rule.', listing),
        asRoot('Exclude the networks of other sites from it, as source and as destination.'),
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
