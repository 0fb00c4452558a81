import type { DesiredFirewall } from '../../../projections/desired/contract.ts';
import { findRoute } from '../../../projections/desired/find-route.ts';
import type { Kernel, NftRule } from '../../kernel/contract.ts';
import { matchCtLabel, matchCtStatus, verdict } from '../../kernel/nft/expressions.ts';
import { LABEL } from './labels.ts';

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

/** For a SYN that comes before conntrack has forgotten the entry. Its client repeats it. */
export const dropStaleAttempt: NftRule = {
  comment: 'it has gone directly with another source',
  expressions: [
    ...matchCtStatus({ snat: true, answered: false }),
    ...matchCtLabel(LABEL.carried, false),
    verdict('drop'),
  ],
};
