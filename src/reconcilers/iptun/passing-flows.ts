import type { DesiredFirewall } from '../../../projections/desired/contract.ts';
import { MARK } from '../../../projections/desired/contract.ts';
import { findRow } from '../../../projections/desired/route-table.ts';
import type { Kernel, TrackedFlow } from '../../kernel/contract.ts';
import { hostWord } from '../../kernel/nft/expressions.ts';
import type { RouteMaps } from '../firewall/route-maps.ts';
import { type ClassHead, className } from '../firewall/select.ts';

/**
 * NAT is decided with the first packet of a flow, and a call or a VPN may go on for days. Where a route is changed under it, it
 * would leave a gateway with a private address, or enter a tunnel with that of the gateway, which the peer refuses. So conntrack
 * forgets such flows, and their next packet is a first one again. The others it has to keep: they would get other ports.
 */
export async function forgetMisled(
  kernel: Pick<Kernel, 'flows'>,
  classes: DesiredFirewall['classes'],
  maps: RouteMaps,
  resting: readonly number[],
): Promise<void> {
  const passedBy = new Set(resting.map(hostWord));
  const tunnelOf = routeLookup(classes, maps);
  const isTunnelled = (flow: TrackedFlow): boolean => {
    const tunnel = tunnelOf(flow);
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

/** Finds the mark of a flow's tunnel, as the kernel's chains do. */
function routeLookup(classes: DesiredFirewall['classes'], maps: RouteMaps) {
  return ({ family, source, destination }: TrackedFlow): string | undefined => {
    const keyIn = (head: ClassHead) =>
      networkOf(source, head.source_length) + networkOf(destination, head.dest_length);
    for (const one of classes) {
      if (one.family !== family || one.spared?.some((spared) => findRow(spared.blocks, keyIn(spared))))
        continue;
      const found = maps.get(className(one))?.elements.find(keyIn(one))?.element;
      if (found !== undefined) return found.data ?? '';
    }
    return undefined;
  };
}

/** The network that an address is in, hex; empty where its length is null. */
function networkOf(address: string, length: number | null): string {
  if (length === null) return '';
  const digits = Math.floor(length / 4);
  const rest = length % 4;
  const last =
    rest === 0 ? '' : (Number.parseInt(address.charAt(digits), 16) & (0xf0 >> rest) & 0xf).toString(16);
  return (address.slice(0, digits) + last).padEnd(address.length, '0');
}
