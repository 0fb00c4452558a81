import { UPLINK_TABLES } from '../../projections/desired/marks.ts';
import type { Rtnetlink } from '../kernel/contract.ts';
import { ARCTIC_PROTOCOL } from '../kernel/rt/schema.ts';
import { LOCAL_DELIVERY } from '../rules/state.ts';
import { isOwnRoute, isOwnRule, isReleased } from './ownership.ts';
import { toRouteRequest } from './policy-routes.ts';
import { toRuleRequest } from './policy-rules.ts';

/**
 * Leaves the rules and routes of an agent that has ended to the next one, of any version (ownership.ts). None is missing meanwhile.
 * The routing of uplinks and the routes into tunnels do not outlive an agent.
 */
export async function releaseRouting(rt: Rtnetlink): Promise<void> {
  const held = (await rt.rules())
    .filter((rule) => isOwnRule(rule) && !isReleased(rule) && !UPLINK_TABLES.includes(rule.table))
    .map(toRuleRequest);
  for (const rule of held) await rt.addRule({ ...rule, protocol: ARCTIC_PROTOCOL });
  for (const rule of held) await rt.deleteRule(rule);
  for (const route of await rt.routes({ table: LOCAL_DELIVERY.table }))
    if (isOwnRoute(route) && route.type === 'local')
      await rt.addRoute({ ...toRouteRequest(route, 'local'), protocol: ARCTIC_PROTOCOL });
}
