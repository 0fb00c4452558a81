/** Follows a packet through the hooks of a host, past the chains of all other programs. Pure. */
import type { NftBaseChain } from '../contract.ts';
import { all, not } from './bits.ts';
import { type Refusal, type Walk, walkChain } from './chains.ts';
import type { Host } from './host.ts';
import { type Device, isIpv6, isTracked, merged, type Packet } from './packet.ts';

export type Hook = NftBaseChain['hook'];

/** A change that the kernel or the agent makes between the chains. */
export interface Change {
  readonly hook: Hook;
  readonly priority: number;
  readonly to: Partial<Packet>;
}

type Run = (packet: Packet) => Walk;
interface Station {
  readonly priority: number;
  readonly run: Run;
}

/** NF_IP_PRI_*. All NAT chains of a hook run at the kernel's priority; their own only orders them. */
export const PRIORITIES = { conntrack: -200, destinationNat: -100, sourceNat: 100 } as const;

const passing = (packet: Packet): Walk => ({ packet, refusals: [] });

/** Each run takes the packet that the one before has left. */
export function inTurn(first: Packet, runs: readonly Run[]): Walk {
  let packet: Packet | undefined = first;
  let refusals: readonly Refusal[] = [];
  for (const run of runs) {
    if (packet === undefined) break;
    const result = run(packet);
    packet = result.packet;
    refusals = refusals.concat(result.refusals);
  }
  return { packet, refusals };
}

/** The kernel does not tell the order of chains with one priority, so each may see the changes of all others. */
function inAnyOrder(first: Packet, runs: readonly Run[]): Walk {
  let written: (Packet | undefined)[] = [];
  let alone: readonly Walk[] = [];
  for (let round = 1; ; round += 1) {
    const inputs = runs.map((_, own) => written.filter((_, at) => at !== own).reduce(merged, first));
    const walks = runs.map((run, at) => run(inputs[at] ?? first));
    if (round === 1) alone = walks;
    written = walks.map(({ packet }, at) => (packet === inputs[at] ? undefined : packet));
    if (round < runs.length && round <= written.filter(Boolean).length) continue;
    const closed = walks.filter(({ packet }) => packet === undefined);
    const packet = closed.length > 0 ? undefined : (written.reduce(merged) ?? first);
    // The order decides only which chain translates it.
    const isTranslated = alone.some((one) => one.packet?.sourceTranslated === true);
    return {
      packet:
        packet && isTranslated && packet.sourceTranslated !== true
          ? { ...packet, sourceTranslated: true }
          : packet,
      refusals: [...walks.filter(({ packet }) => packet), ...closed].flatMap(({ refusals }) => refusals),
    };
  }
}

function byPriority(first: Packet, stations: readonly Station[]): Walk {
  const priorities = [...new Set(stations.map(({ priority }) => priority))].sort((a, b) => a - b);
  const runsAt = (priority: number) =>
    stations.filter((one) => one.priority === priority).map(({ run }) => run);
  return inTurn(
    first,
    priorities.map((priority) => (packet) => inAnyOrder(packet, runsAt(priority))),
  );
}

/** The device, the parent of a VLAN, and the members of a bond. */
function namesBelow(host: Host, device: Device | undefined): readonly string[] {
  if (typeof device !== 'object') return device ? host.links.map(({ name }) => name) : [];
  const { kind, parentIndex } = host.links.find(({ index }) => index === device.index) ?? {};
  const lower = host.links.filter(({ index, masterIndex }) =>
    kind === 'bond' ? masterIndex === device.index : kind?.endsWith('vlan') && index === parentIndex,
  );
  return [device.name, ...lower.flatMap((one) => namesBelow(host, one))];
}

const track: Run = (packet) =>
  passing(
    packet.tracking === 'pending' || packet.tracking === 'template'
      ? { ...packet, tracking: 'tracked' }
      : packet,
  );

function walkHook(host: Host, hook: Hook, first: Packet, changes: readonly Change[]): Walk {
  const isStart = hook === 'prerouting' || hook === 'output';
  const isOnDevice = (name: string): boolean =>
    namesBelow(host, hook === 'ingress' ? first.arrival : first.departure).some((one) =>
      name.endsWith('*') ? one.startsWith(name.slice(0, -1)) : one === name,
    );
  /** NAT sees the first packet of a tracked connection, until a chain has translated it. */
  const asNat =
    (run: Run): Run =>
    (packet) => {
      const isDone = isStart ? packet.translated : packet.sourceTranslated;
      const applies = all(packet.role === 'first', isTracked(packet), not(isDone));
      if (applies === false) return passing(packet);
      const result = run(packet);
      // If an earlier chain may have translated the source and this one does, the source is translated.
      const isCertain =
        applies === true ||
        (!isStart && isTracked(packet) === true && result.packet?.sourceTranslated === true);
      return isCertain ? result : { ...result, packet: merged(result.packet, packet) };
    };
  const nat: Station[] = [];
  const stations: Station[] = [
    ...(isStart ? [{ priority: PRIORITIES.conntrack, run: track }] : []),
    {
      priority: isStart ? PRIORITIES.destinationNat : PRIORITIES.sourceNat,
      run: (packet) => byPriority(packet, nat),
    },
  ];
  for (const { priority, to } of changes.filter((change) => change.hook === hook))
    stations.push({ priority, run: (packet) => passing({ ...packet, ...to }) });
  for (const table of host.tables.filter(({ family }) => family !== (isIpv6(first) ? 'ip' : 'ip6')))
    for (const chain of table.chains) {
      const { base } = chain;
      if (base?.hook !== hook || base.devices?.some(isOnDevice) === false) continue;
      const run: Run = (packet) => walkChain(host, table, chain, packet);
      if (base.type === 'nat') nat.push({ priority: base.priority, run: asNat(run) });
      else stations.push({ priority: base.priority, run });
    }
  return byPriority(first, stations);
}

export function walk(
  host: Host,
  hooks: readonly Hook[],
  first: Packet,
  changes: readonly Change[] = [],
): Walk {
  const departureAt = (hook: Hook) =>
    ['ingress', 'prerouting', 'input'].includes(hook) ? undefined : first.departure;
  return inTurn(
    first,
    hooks.map(
      (hook) => (packet) => walkHook(host, hook, { ...packet, departure: departureAt(hook) }, changes),
    ),
  );
}
