import type { Facts } from '../../src/health/facts.ts';
import type { Client } from '../client.ts';
import { inspectForwardRules } from '../commands/agent.ts';
import { toFailure } from '../failure.ts';

/** Each route is evaluated against every forward rule, so the number is limited. */
const MOST_ROUTES = 500;

/** The forward rules of this host that routes bypass. An entry's routes are in its kernel; only the agent knows those of an exit. */
export async function forwardFacts(
  client: Client,
  { kernel, services = [] }: Facts,
  gaps: string[],
): Promise<Partial<Facts>> {
  if (kernel?.nftables !== true) return {};
  if (services.length > 0 && kernel.xtables.some((table) => table.endsWith(' filter')))
    gaps.push(
      'forward rules of iptables-legacy: doctor cannot evaluate them, and TCP on every route bypasses them',
    );
  async function exitRoutes() {
    const ids = new Set(services.filter(({ toHere, routes }) => toHere && routes > 0).map(({ id }) => id));
    const all = ids.size === 0 ? [] : await client.list('/v1/services', 'services');
    return all.flatMap(({ id, routes }) => (ids.has(id) ? routes : []));
  }
  try {
    const { rules, complete } = await inspectForwardRules(exitRoutes, MOST_ROUTES);
    if (!complete) gaps.push(`forward rules: only the first ${MOST_ROUTES} routes were checked`);
    return { bypassedRules: rules };
  } catch (error) {
    gaps.push(`forward rules: ${toFailure(error).message}`);
    return {};
  }
}
