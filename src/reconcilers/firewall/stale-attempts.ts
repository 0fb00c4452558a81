import type { DesiredFirewall } from '../../../projections/desired/contract.ts';
import { findRoute } from '../../../projections/desired/find-route.ts';
import type { Kernel } from '../../kernel/contract.ts';

/**
 * A gateway has bound each SYN that went directly to its own address. Without an answer that entry stays for two minutes, and a
 * captured SYN from the same port would inherit it: the engine would take the gateway for the client. So conntrack forgets it.
 */
export async function forgetStaleAttempts(
  kernel: Pick<Kernel, 'flows'>,
  { classes, services }: DesiredFirewall,
): Promise<void> {
  const capturing = new Set(services.flatMap(({ service_id, rests }) => (rests ? [] : service_id)));
  if (capturing.size === 0) return;
  await kernel.flows.forget((flow) => {
    const route = findRoute(classes, flow.source, flow.destination, flow);
    return route !== undefined && capturing.has(route.service_id) && flow.answeredBy === flow.destination;
  }, 'unanswered-tcp-with-source-nat');
}
