import type { DesiredFirewall } from '../../../projections/desired/contract.ts';
import { MARK } from '../../../projections/desired/contract.ts';
import { findRoute } from '../../../projections/desired/find-route.ts';
import type { Kernel, TrackedFlow } from '../../kernel/contract.ts';
import { hostWord } from '../../kernel/nft/expressions.ts';
import type { MapValues } from '../firewall/route-maps.ts';

/**
 * NAT is decided with the first packet of a flow, and a call or a VPN may go on for days. Where a route is changed under it, it
 * would leave a gateway with a private address, or enter a tunnel with that of the gateway, which the peer refuses. So conntrack
 * forgets such flows, and their next packet is a first one again. The others it has to keep: they would get other ports.
 */
export async function forgetMisled(
  kernel: Pick<Kernel, 'flows'>,
  classes: DesiredFirewall['classes'],
  tunnels: MapValues,
  resting: readonly number[],
): Promise<void> {
  const passedBy = new Set(resting.map(hostWord));
  const isTunnelled = (flow: TrackedFlow): boolean => {
    const route = findRoute(classes, flow.source, flow.destination, flow);
    const tunnel = route && tunnels.get(route.service_id);
    return tunnel !== undefined && !passedBy.has(tunnel);
  };
  await kernel.flows.forget(
    (flow) => (flow.mark & MARK.kindMask) >>> 0 === MARK.entered && !isTunnelled(flow),
    { mark: MARK.entered, mask: MARK.kindMask },
  );
  if (classes.length > 0)
    await kernel.flows.forget(
      (flow) => flow.answeredTo !== flow.source && flow.answeredBy === flow.destination && isTunnelled(flow),
      'source-nat',
    );
}
