import type { DesiredFirewall } from '../../../projections/desired/contract.ts';
import { findRoute, whyNotOnward } from '../../../projections/desired/find-route.ts';
import { type Kernel, KernelError, type TrackedFlow } from '../../kernel/contract.ts';
import { hostWord } from '../../kernel/nft/expressions.ts';
import { hexOfAddress } from '../../kernel/rt/cidr.ts';
import { MIN_CLIENT_PORT, WITH_OPENER } from '../../rules/shared/flow-keys.ts';
import type { MapValues } from '../../rules/shared/route-maps.ts';
import { LABEL, MARK } from '../../rules/state.ts';
import type { KeptSources } from '../../rules/tunnel/kept-sources.ts';
import { TESTING } from '../../rules/tunnel/openers.ts';
import { TUNNEL_TABLE } from '../../rules/tunnel/table.ts';
import { isHexIn } from '../../vocabulary/net/cidr.ts';

/** The routes, the tunnel of each service, and the tunnels that are bypassed. */
export interface Steering {
  readonly classes: DesiredFirewall['classes'];
  readonly tunnels: MapValues;
  readonly resting: readonly number[];
  readonly isExit?: boolean;
  /** The services with `keep_source` that enter here. */
  readonly own?: KeptSources['own'];
  /** The peer of each tunnel. */
  readonly peers?: ReadonlyMap<string, string>;
  /** Of a flow out of a tunnel: its service has `keep_source`. */
  readonly isKept?: ((flow: TrackedFlow) => boolean) | undefined;
}

export const cameByTunnel = ({ mark }: TrackedFlow): boolean => (mark & MARK.kindMask) >>> 0 === MARK.tunnel;

/** For a flow out of a tunnel, the rules of transit.ts apply too. */
export function tunnelOf({ classes, tunnels, resting }: Steering, flow: TrackedFlow): string | undefined {
  const route = findRoute(classes, flow.source, flow.destination, flow);
  const tunnel = route && tunnels.get(route.service_id);
  if (route === undefined || resting.some((mark) => hostWord(mark) === tunnel)) return undefined;
  return cameByTunnel(flow) &&
    (tunnel === hostWord(flow.mark) || whyNotOnward(classes, route, flow.destination))
    ? undefined
    : tunnel;
}

/** A flow gets the mark `entered` only with its second packet. One that follows its parent, or may be an answer, needs no route. */
const hasEnteredOnce = ({ labels, isExpected, source, answeredTo }: TrackedFlow): boolean =>
  labels.includes(LABEL.carried) &&
  !labels.includes(LABEL.opener) &&
  !labels.includes(LABEL.unseenAnswer) &&
  !isExpected &&
  answeredTo === source;

/**
 * NAT is decided with the first packet of a flow, and a call or a VPN may go on for days. Where a route is changed under it, it
 * would leave a gateway with a private address, or enter a tunnel with an address that the peer refuses. So conntrack
 * forgets such flows, and their next packet is a first one again. The others it has to keep: they would get other ports.
 */
export async function forgetMisled(kernel: Pick<Kernel, 'flows' | 'rt'>, now: Steering): Promise<void> {
  const isTunnelled = (flow: TrackedFlow): boolean => tunnelOf(now, flow) !== undefined;
  const hasEntered = (flow: TrackedFlow): boolean =>
    (flow.mark & MARK.kindMask) >>> 0 === MARK.entered || hasEnteredOnce(flow);
  await kernel.flows.forget((flow) => hasEntered(flow) && !isTunnelled(flow));
  if (now.isExit) await forgetStranded(kernel, now);
  if (now.classes.length === 0) return;
  const keeps = now.own !== undefined && now.own.tunnels.length > 0;
  const local = keeps ? await ownAddresses(kernel) : new Set<string>();
  await kernel.flows.forget(
    (flow) => {
      if (flow.answeredBy !== flow.destination) return false;
      const tunnel = tunnelOf(now, flow);
      return tunnel !== undefined && flow.answeredTo !== sourceInTunnel(now, tunnel, flow, local);
    },
    keeps ? undefined : 'source-nat',
  );
}

/** The source that the chain `own_source` gives a new flow (rules/tunnel/kept-sources.ts). `local`: this host's addresses. */
function sourceInTunnel(
  { own, classes }: Steering,
  tunnel: string,
  flow: TrackedFlow,
  local: ReadonlySet<string>,
): string {
  const { source } = flow;
  const address = own?.tunnels.some((mark) => hostWord(mark) === tunnel) && own.addresses[flow.family];
  if (!own || !address || cameByTunnel(flow) || isHexIn(own.networks, source)) return source;
  if (
    findRoute(
      classes.filter(({ source_length }) => source_length),
      source,
      flow.destination,
      flow,
    )
  )
    return source;
  // As with any NAT, a running flow outlasts the rule that has masqueraded it.
  return local.has(source) || isHexIn(own.masqueraded, source) || flow.answeredTo === address
    ? address
    : source;
}

/** A flow out of a tunnel keeps its client's address only with `keep_source`, if it ends on this host, or has entered another tunnel. */
async function forgetStranded(kernel: Pick<Kernel, 'flows' | 'rt'>, now: Steering): Promise<void> {
  const own = await ownAddresses(kernel);
  await kernel.flows.forget(
    (flow) => {
      if (!cameByTunnel(flow) || own.has(flow.answeredBy) || tunnelOf(now, flow) !== undefined) return false;
      const [wasKept, isKept] = [flow.labels.includes(LABEL.kept), now.isKept?.(flow) === true];
      return wasKept !== isKept || (!isKept && flow.answeredTo === flow.source);
    },
    { mark: MARK.tunnel, mask: MARK.kindMask },
  );
}

const ownAddresses = async (kernel: Pick<Kernel, 'rt'>) =>
  new Set((await kernel.rt.addresses()).map(({ cidr }) => hexOfAddress(cidr.split('/')[0] ?? '')));

const UDP = 17;

/** No rule has seen its first packet, which may have been an answer. */
const isGuessed = (flow: TrackedFlow): boolean =>
  !Object.values<number>(WITH_OPENER).includes(flow.protocol) &&
  !flow.labels.some((label) => Object.values<number>(LABEL).includes(label)) &&
  !cameByTunnel(flow) &&
  flow.answeredBy === flow.destination &&
  flow.answeredTo === flow.source;

function runsAgainstRoute(classes: Steering['classes'], flow: TrackedFlow): boolean {
  const { source, destination, protocol, sourcePort = 0, port = 0 } = flow;
  return (
    !(sourcePort >= MIN_CLIENT_PORT && port < MIN_CLIENT_PORT) &&
    findRoute(classes, destination, source, { protocol, port: flow.sourcePort }) !== undefined &&
    findRoute(classes, source, destination, flow) === undefined
  );
}

/**
 * Conntrack forgets the flows whose opener it may have guessed while no agent ran, and the rules test them (openers.ts).
 * The flows of this host's own programs stay: one of them may be the VPN that the operator uses.
 */
export async function testOpeners(
  kernel: Pick<Kernel, 'flows' | 'rt' | 'nft'>,
  { classes, isExit = false }: Steering,
): Promise<void> {
  if (classes.length === 0 && !isExit) return;
  const own = await ownAddresses(kernel);
  const isSuspect = (flow: TrackedFlow): boolean =>
    isGuessed(flow) &&
    !own.has(flow.source) &&
    (own.has(flow.destination)
      ? isExit && flow.protocol !== UDP && !flow.isAnswered
      : runsAgainstRoute(classes, flow));
  const startTest = () =>
    kernel.nft.changeTable(
      { ...TUNNEL_TABLE, sets: [TESTING] },
      // An element that is there already would keep its time.
      (['add-elements', 'delete-elements', 'add-elements'] as const).map((kind) => ({
        kind,
        set: TESTING.name,
        elements: TESTING.elements,
      })),
    );
  try {
    await kernel.flows.forget(isSuspect, undefined, startTest);
  } catch (error) {
    // The table is gone. Its successor gets a sweep of its own.
    if (!(error instanceof KernelError) || error.code !== 'ENOENT') throw error;
  }
}
