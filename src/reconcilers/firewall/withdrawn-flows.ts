/** Ends the flows in conntrack that the access rules now deny, and frees those that they allow again. The relay ends the TCP connections that it carries. */
import type { Opening } from '../../../projections/access/policy.ts';
import type { DesiredAccess, DesiredFirewall } from '../../../projections/desired/contract.ts';
import { findRoute } from '../../../projections/desired/find-route.ts';
import type { Kernel, TrackedFlow } from '../../kernel/contract.ts';
import { IPPROTO_TCP } from '../../kernel/nft/expressions.ts';
import { onwardNetworks } from '../../rules/access/chains.ts';
import { readWithdrawnKey, withdrawnKeys, withdrawnSet } from '../../rules/access/withdrawn.ts';
import { GUARD_TABLE } from '../../rules/guard/table.ts';
import { WITH_OPENER } from '../../rules/shared/flow-keys.ts';
import { FAMILIES } from '../../rules/shared/select.ts';
import { LABEL } from '../../rules/state.ts';
import { isHexIn } from '../../vocabulary/net/cidr.ts';
import { checksOf, denialOf, type HostAddresses, isRelayed } from './flow-verdicts.ts';

/** Below the size of the set, which also counts expired keys. Conntrack only forgets further flows. */
const MAX_KEYS = 250_000;

/** Whether a rule still denies the flow that a key keeps closed. A key has the direction of the replies, or for TCP either one. */
function isStillDenied(
  key: string,
  { classes }: DesiredFirewall,
  access: DesiredAccess,
  addresses: HostAddresses,
): boolean {
  const { source, destination, protocol, sourcePort, port } = readWithdrawnKey(key);
  const request = { source: destination, destination: source, traffic: { protocol, port: sourcePort } };
  const openings =
    protocol === IPPROTO_TCP ? [request, { source, destination, traffic: { protocol, port } }] : [request];
  const crosses =
    openings.some((one) => findRoute(classes, one.source, one.destination, one.traffic)) ||
    [source, destination].every((one) => isHexIn(access.listed, one) || addresses.all.has(one));
  const { uplink, site: origin } = access;
  const policies = uplink && !crosses ? [uplink.outbound, uplink.inbound] : [access];
  return policies.some((policy) =>
    openings.some((opening) => denialOf({ policy, opening: { ...opening, origin } })),
  );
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
  const denies = (opening: Opening): boolean => denialOf({ policy: access, opening }) !== undefined;
  const isDenied = (flow: TrackedFlow): boolean =>
    checksOf(flow, desired, access, addresses).some(
      (check) => !(check.isEntry && isRelayed(flow)) && denialOf(check),
    );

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
    return !flow.isExpected && isDenied(flow) && !mayBeAllowed(flow);
  };
  const denied = [...(await flows.find(isEnded)), ...(await flows.find(isEnded, 'tcp'))];
  // No rule has judged a flow that a helper expected. It ends with the connections between its two hosts.
  const pairs = new Set(denied.map(pairOf));
  const ended = [...denied, ...expected.filter((flow) => pairs.has(pairOf(flow)))];
  for (const family of FAMILIES) {
    const keys = new Set(ended.flatMap((flow) => (flow.family === family ? keysOf(flow) : [])));
    const set = withdrawnSet(family);
    const held = await nft.timedKeys(GUARD_TABLE, set);
    const lapsed = held.flatMap(({ key }) =>
      keys.has(key) || isStillDenied(key, desired, access, addresses) ? [] : { key },
    );
    const added = [...keys].slice(0, Math.max(0, MAX_KEYS - held.length)).map((key) => ({ key }));
    if (added.length + lapsed.length === 0) continue;
    // A key may expire meanwhile, and its deletion would fail. So it is added first.
    await nft.changeTable({ ...GUARD_TABLE, sets: [set] }, [
      { kind: 'add-elements', set: set.name, elements: [...added, ...lapsed] },
      ...(lapsed.length > 0 ? [{ kind: 'delete-elements', set: set.name, elements: lapsed } as const] : []),
    ]);
  }
  await flows.remove(ended);
}
