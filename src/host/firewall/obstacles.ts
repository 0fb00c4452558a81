/** Finds the rules that stop carried traffic, by following the packets of each route's clients. Pure. */

import type { ClosedLan, FirewallObstacle, FirewallProgram } from '../../health/facts.ts';
import type { NftTable } from '../../kernel/contract.ts';
import { word } from '../../kernel/rule-walk/bits.ts';
import type { Refusal, Walk } from '../../kernel/rule-walk/chains.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { newPacket, type Packet } from '../../kernel/rule-walk/packet.ts';
import { inTurn, walk } from '../../kernel/rule-walk/walk.ts';
import { PRIORITY } from '../../rules/hooks.ts';
import { MARK } from '../../rules/state.ts';
import type { Direction } from '../../vocabulary/closed-gateway.ts';
import { type Crossing, firstPacket, type Lan } from './crossings.ts';
import { namesTunnels, programOf, ruleName, tableName } from './names.ts';
import type { Openings } from './openings.ts';
import { admitArrivals, admitCaptured, forwardLan, forwardTunnels } from './remedies.ts';
import {
  type CarriedRoute,
  endOf,
  networksOf,
  ownAddresses,
  sampleOf,
  TUNNEL,
  walkFromTunnel,
} from './traffic.ts';

export interface Gateway {
  readonly name: string;
  /** It has `--forward-rules apply`. */
  readonly applies: boolean;
  readonly routes: readonly CarriedRoute[];
  readonly crossings: readonly Crossing[];
  readonly openings: Openings;
}

type Extent = Parameters<typeof firstPacket>[2];

/** The rule that refuses the first crossing, if all are certainly refused. */
function refusalOf(crossings: readonly Crossing[], follow: (one: Crossing) => Walk): Refusal | undefined {
  const [first] = crossings;
  return first && crossings.every((one) => !follow(one).packet) ? follow(first).refusals.at(-1) : undefined;
}

/** A captured connection reaches the input chain with the agent's mark. After the forward rules, its SYN arrives over loopback. */
function walkInput(host: Host, crossing: Crossing, applies: boolean, extent: Extent): Walk {
  const syn = { ...firstPacket(crossing, 'syn', extent), mark: word(MARK.service + 1) };
  const own = { hook: 'input', priority: PRIORITY, to: { mark: word(MARK.own + 1) } } as const;
  const packets: readonly Packet[] = applies
    ? [
        { ...syn, arrival: host.links.find(({ name }) => name === 'lo') },
        { ...syn, kind: 'ack', role: 'later' },
      ]
    : [syn];
  return inTurn(
    syn,
    packets.map((packet) => () => walk(host, ['input'], packet, [own])),
  );
}

/** With `apply` the forward rules see the SYN of a connection, and otherwise only the other protocols. */
export function walkForward(host: Host, crossing: Crossing, applies: boolean, extent: Extent): Walk {
  const sent = firstPacket(crossing, applies ? 'syn' : 'udp', extent);
  const reply: Packet = {
    ...sent,
    kind: 'udp',
    role: 'reply',
    source: sent.destination,
    destination: sent.source,
    arrival: crossing.departure,
    departure: crossing.arrival,
  };
  // The replies of TCP pass no forward rule.
  return inTurn(
    sent,
    (applies && extent === 'all' ? [sent] : [sent, reply]).map(
      (packet) => () => walk(host, ['forward'], packet),
    ),
  );
}

/**
 * The directions in which the table refuses every ordinary packet. With `apply`, a table that lets some client through is taken at
 * its word if it has rules for the tunnels, or if the refusing rule names an address.
 */
function refusedDirections(host: Host, table: NftTable, crossings: readonly Crossing[], applies: boolean) {
  const follow = (extent: Extent) => (one: Crossing) => walkForward(host, one, applies, extent);
  const isDeliberate = (one: Crossing, refusal: Refusal): boolean => {
    if (!applies || refusalOf(crossings, follow('all'))) return false;
    const any = '*'.repeat(one.to.length);
    const elsewhere = refusalOf([{ ...one, from: any, to: any }], follow('one'));
    return !elsewhere || ruleName(elsewhere) !== ruleName(refusal) || namesTunnels(table);
  };
  return [...Map.groupBy(crossings, ({ direction, to }) => `${direction} ${to.length}`).values()].flatMap(
    (all) => {
      const [first, refusal] = [all[0], refusalOf(all, follow('one'))];
      return first && refusal && !isDeliberate(first, refusal) ? { crossing: first, refusal } : [];
    },
  );
}

/** An accept in DOCKER-USER would override the operator's own rules in FORWARD, so Docker counts only if there are none. */
function forwardingProgram(
  host: Host,
  table: NftTable,
  crossings: readonly Crossing[],
): FirewallProgram | undefined {
  const isDockers = () =>
    table.chains.some(({ name }) => name === 'DOCKER-USER') &&
    crossings.every((one) =>
      (['syn', 'udp'] as const).every((kind) =>
        walk(host, ['forward'], firstPacket(one, kind, 'all')).refusals.every(
          ({ chain, position }) => position === null || chain === 'DOCKER-USER',
        ),
      ),
    );
  return programOf(table) ?? (isDockers() ? 'Docker' : undefined);
}

/** The prerouting rules that refuse a packet because it comes from a tunnel: reverse path checks, and guards of an address. */
function refusesArrivals(host: Host, route: CarriedRoute) {
  const { from, to } = networksOf(route);
  const isEntry = route.side === 'entry';
  const own = ownAddresses(host, to);
  return [isEntry ? from : to, ...(isEntry ? own.map(({ bits }) => bits) : [])].flatMap((address) => {
    const packet = newPacket({
      kind: 'udp',
      role: isEntry ? 'reply' : 'first',
      source: endOf(sampleOf(isEntry ? to : from)),
      destination: endOf(address),
    });
    const refusals = walkFromTunnel(host, ['prerouting'], { ...packet, wayBack: 'marked' }).refusals.filter(
      ({ doubt }) => !doubt,
    );
    if (refusals.length === 0) return [];
    const [withWayBack, ...elsewhere] = [TUNNEL, ...own.map(({ link }) => link)].map(
      (arrival) => new Set(walk(host, ['prerouting'], { ...packet, arrival }).refusals.map(ruleName)),
    );
    return refusals.flatMap((refusal) => {
      const reversePath = !withWayBack?.has(ruleName(refusal));
      // On an exit the guard of an address does what it is meant for.
      const guardsAddress = isEntry && elsewhere.some((rules) => !rules.has(ruleName(refusal)));
      return reversePath || guardsAddress
        ? [{ refusal, reversePath, toHost: own.some(({ bits }) => bits === address) }]
        : [];
    });
  });
}

/** Findings by their chain, each group with its earliest rule. */
function byChain<T extends { readonly refusal: Refusal | undefined }>(findings: readonly T[]) {
  const groups = new Map<string, { refusal: Refusal; readonly all: T[] }>();
  for (const one of findings) {
    const { refusal } = one;
    if (refusal === undefined) continue;
    const group = groups.get(refusal.chain) ?? { refusal, all: [] };
    if ((refusal.position ?? Infinity) < (group.refusal.position ?? Infinity)) group.refusal = refusal;
    group.all.push(one);
    groups.set(refusal.chain, group);
  }
  return [...groups.values()];
}

export const obstacle = (
  { table, chain }: Refusal,
  refuses: FirewallObstacle['refuses'],
  steps: FirewallObstacle['steps'],
  program?: FirewallProgram,
): FirewallObstacle => ({ table: tableName(table), chain, refuses, steps, ...(program && { program }) });

function obstaclesOfTable(whole: Host, table: NftTable, gateway: Gateway) {
  const { name, applies, routes, openings } = gateway;
  const host = { ...whole, tables: [table] };
  const crossings = gateway.crossings.filter(({ to }) => table.family !== (to.length === 32 ? 'ip6' : 'ip'));
  const outward = crossings.filter(({ direction }) => direction === 'outward');
  const captured = [...Map.groupBy(outward, ({ route }) => route).values()].map((all) => ({
    refusal: refusalOf(all, (one) => walkInput(host, one, applies, 'one')),
  }));
  const forwarded = refusedDirections(host, table, crossings, applies);
  const obstacles = [
    ...byChain(forwarded).map(({ refusal }) => {
      const program = forwardingProgram(host, table, crossings);
      return obstacle(
        refusal,
        'traffic of tunnels',
        forwardTunnels(host, refusal, program, openings),
        program,
      );
    }),
    ...byChain(captured).map(({ refusal }) =>
      obstacle(
        refusal,
        'captured connections',
        admitCaptured(refusal, name, applies),
        applies ? undefined : programOf(table),
      ),
    ),
    ...byChain(routes.flatMap((route) => refusesArrivals(host, route))).map(({ refusal, all }) => {
      const steps = admitArrivals(
        refusal,
        all.some(({ toHost }) => toHost),
      );
      return all.some(({ reversePath }) => reversePath)
        ? { ...obstacle(refusal, 'traffic of tunnels', steps), reversePath: true as const }
        : obstacle(refusal, 'replies to carried traffic', steps);
    }),
  ];
  return { obstacles, directions: forwarded.map(({ crossing }) => crossing.direction) };
}

/** `closed`: the directions in which no client's TCP passes. A hub with an open LAN may keep its branches apart on purpose. */
export function findObstacles(host: Host, gateway: Gateway) {
  const { crossings, applies } = gateway;
  // Table by table, so that one firewall does not hide the next.
  const found = host.tables
    .filter(({ chains }) => chains.some(({ base }) => base?.type === 'filter'))
    .map((table) => obstaclesOfTable(host, table, gateway));
  // One command of a program covers all its tables and chains.
  const obstacles = [
    ...Map.groupBy(
      found.flatMap((one) => one.obstacles),
      (one) => (one.program ? `${one.program} ${one.refuses}` : one),
    ).values(),
  ].flatMap((same) => same.slice(0, 1));

  const going = (wanted: Crossing['direction']) => crossings.filter(({ direction }) => direction === wanted);
  const isClosed = (direction: Crossing['direction']): boolean =>
    applies &&
    found.some(({ directions }) => directions.includes(direction)) &&
    refusalOf(going(direction), (one) => walkForward(host, one, applies, 'all')) !== undefined;
  const isRefused = (follow: typeof walkInput, extent: Extent): boolean =>
    refusalOf(going('outward'), (one) => follow(host, one, applies, extent)) !== undefined;
  // An input rule for the host's own SSH also lets carried SSH pass. That does not count if the other protocols are blocked, too.
  const extent = !applies && isRefused(walkForward, 'one') ? 'one' : 'all';
  const ends = [
    ...(isRefused(walkInput, extent) || isClosed('outward') ? (['outward'] as const) : []),
    ...(isClosed('inward') ? (['inward'] as const) : []),
  ];
  const isOnlyHub = going('transit').length === crossings.length;
  const transit = (ends.length > 0 || isOnlyHub) && isClosed('transit') ? (['transit'] as const) : [];
  const closed: readonly Direction[] = obstacles.length > 0 ? [...ends, ...transit] : [];
  return { obstacles, closed };
}

/** The interfaces of a site's networks on which no TCP gets out or in. One that was added after setup has no rules yet. */
export function closedLans(host: Host, lans: readonly Lan[], crossings: readonly Crossing[]): ClosedLan[] {
  return [...Map.groupBy(lans, ({ link }) => link.name)].flatMap(([device, all]) => {
    const own = crossings.filter(({ arrival, departure }) => [arrival.name, departure.name].includes(device));
    const refusal = refusalOf(own, (one) => walkForward(host, one, true, 'all'));
    const [first] = all;
    if (refusal === undefined || first === undefined) return [];
    const networks = all.map(({ cidr }) => cidr);
    const program = forwardingProgram(host, refusal.table, own);
    return {
      device,
      networks,
      steps: forwardLan(host, refusal, program, { link: first.link, cidrs: networks }),
    };
  });
}
