/** Ends the flows in conntrack that the access rules now deny. The relay ends the TCP connections that it carries. */
import { decidingRule, type Opening } from '../../../projections/access/policy.ts';
import { senderBehind } from '../../../projections/desired/access.ts';
import type { DesiredAccess, DesiredFirewall } from '../../../projections/desired/contract.ts';
import { findRoute } from '../../../projections/desired/find-route.ts';
import type { Kernel, TrackedFlow } from '../../kernel/contract.ts';
import { IPPROTO_TCP } from '../../kernel/nft/expressions.ts';
import { onwardNetworks } from '../../rules/access/chains.ts';
import { withdrawnKeys, withdrawnSet } from '../../rules/access/withdrawn.ts';
import { GUARD_TABLE } from '../../rules/guard/table.ts';
import { WITH_OPENER } from '../../rules/shared/flow-keys.ts';
import { FAMILIES } from '../../rules/shared/select.ts';
import { LABEL, MARK } from '../../rules/state.ts';
import { isHexIn } from '../../vocabulary/net/cidr.ts';

/** In hex. */
export interface HostAddresses {
  readonly all: ReadonlySet<string>;
  /** Those with which the exits see this host's own programs. */
  readonly shown: readonly string[];
}

const OF_RELAY = [LABEL.carried, LABEL.dial, LABEL.opener, LABEL.answerer];
/** Below the size of the set, which also counts expired keys. Conntrack only forgets further flows. */
const MAX_KEYS = 250_000;

/** Undefined for a flow that the rules do not concern. */
function openingOf(
  flow: TrackedFlow,
  { classes }: DesiredFirewall,
  access: DesiredAccess,
  addresses: HostAddresses,
): Opening | undefined {
  const { source, destination, labels, mark } = flow;
  const has = (label: number): boolean => labels.includes(label);
  const mayBeRelayed = flow.protocol === IPPROTO_TCP && !has(LABEL.tunneled);
  if (mayBeRelayed && OF_RELAY.some(has) && !has(LABEL.direct)) return undefined;
  const peer = mayBeRelayed ? undefined : access.peers.find((one) => one.mark === mark);
  if (peer) return { ...senderBehind(access, peer, source), destination, traffic: flow };
  // Another program has overwritten the mark that names its tunnel.
  if (has(LABEL.opener)) return { source, destination, traffic: flow };
  const isOwn = addresses.all.has(source);
  const wasTaken = has(LABEL.carried) || has(LABEL.direct) || mark === MARK.entered;
  // A connection of this host that no service has taken may be the agent's.
  const isPassing = !isOwn && !addresses.all.has(destination) && flow.answeredBy === destination;
  if (!wasTaken && !(isPassing && findRoute(classes, source, destination, flow))) return undefined;
  const shownAs = isOwn ? addresses.shown.find(({ length }) => length === source.length) : undefined;
  return { source, destination, traffic: flow, origin: access.site, shownAs };
}

/** The rules let the segments of this host's own connections pass, so TCP needs both directions. */
function keysOf(flow: TrackedFlow): readonly string[] {
  const reply = withdrawnKeys({
    protocol: flow.protocol,
    source: flow.answeredBy,
    destination: flow.answeredTo,
    sourcePort: flow.answeredByPort,
    port: flow.answeredToPort,
  });
  return flow.protocol === IPPROTO_TCP ? [...reply, ...withdrawnKeys(flow)] : reply;
}

const pairOf = ({ source, destination }: TrackedFlow): string => [source, destination].sort().join();

export async function endWithdrawnFlows(
  { nft, flows }: Pick<Kernel, 'nft' | 'flows'>,
  desired: DesiredFirewall,
  addresses: HostAddresses,
): Promise<void> {
  const { access } = desired;
  if (access === undefined) return;
  const denies = (opening: Opening | undefined): boolean =>
    opening !== undefined && decidingRule(access, opening)?.action === 'deny';

  const onward = onwardNetworks(desired);
  /** A hub may have seen the reply first. The gateways at both ends know the opener, and end the flow. */
  const mayBeAllowed = (flow: TrackedFlow): boolean =>
    flow.labels.includes(LABEL.opener) &&
    (flow.labels.includes(LABEL.tunneled) || !Object.values<number>(WITH_OPENER).includes(flow.protocol)) &&
    isHexIn(onward, flow.destination) &&
    isHexIn(access.listed, flow.source) &&
    !denies({
      source: flow.destination,
      destination: flow.source,
      traffic: { protocol: flow.protocol, port: flow.sourcePort },
    });

  const expected: TrackedFlow[] = [];
  const isEnded = (flow: TrackedFlow): boolean => {
    if (flow.isExpected) expected.push(flow);
    return !flow.isExpected && denies(openingOf(flow, desired, access, addresses)) && !mayBeAllowed(flow);
  };
  const denied = [...(await flows.find(isEnded)), ...(await flows.find(isEnded, 'tcp'))];
  // No rule has judged a flow that a helper expected. It ends with the connections between its two hosts.
  const pairs = new Set(denied.map(pairOf));
  const ended = [...denied, ...expected.filter((flow) => pairs.has(pairOf(flow)))];
  for (const family of FAMILIES) {
    const keys = new Set(ended.flatMap((flow) => (flow.family === family ? keysOf(flow) : [])));
    if (keys.size === 0) continue;
    const set = withdrawnSet(family);
    const room = Math.max(0, MAX_KEYS - (await nft.timedKeys(GUARD_TABLE, set)).length);
    const elements = [...keys].slice(0, room).map((key) => ({ key }));
    await nft.changeTable({ ...GUARD_TABLE, sets: [set] }, [
      { kind: 'add-elements', set: set.name, elements },
    ]);
  }
  await flows.remove(ended);
}
