/** Finds the rules that stop carried traffic, by following ordinary packets of each route. Pure. */

import type { FirewallObstacle } from '../../health/facts.ts';
import { addressBits, type Bits, word } from '../../kernel/rule-walk/bits.ts';
import type { Refusal, Walk } from '../../kernel/rule-walk/chains.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { newPacket, type Packet } from '../../kernel/rule-walk/packet.ts';
import { inTurn, walk } from '../../kernel/rule-walk/walk.ts';
import { PRIORITY } from '../../rules/hooks.ts';
import { MARK } from '../../rules/state.ts';
import { ruleName, tableName } from './names.ts';
import { admitArrivals, admitCaptured, beyondHost, forwardTunnels } from './remedies.ts';
import {
  type CarriedRoute,
  endOf,
  networksOf,
  ownAddresses,
  sampleOf,
  TUNNEL,
  walkFromTunnel,
} from './traffic.ts';

/** Stand-ins on a host without routes. */
const FUTURE_ROUTES = (['entry', 'exit'] as const).map((side) => ({
  side,
  source_cidr: null,
  dest_cidr: '198.18.0.0/15',
}));
/** Firewalls trust these interfaces, which would hide that they refuse the clients on all others. */
const INTERNAL = /^(lo$|docker|br-[0-9a-f]{12}|virbr|podman|cni)/;

/** The rule that refuses the first packet, if all are certainly refused. */
const refusalOf = (walks: readonly Walk[]): Refusal | undefined =>
  walks.some(({ packet }) => packet) ? undefined : walks[0]?.refusals.at(-1);

/** One for each interface where clients of an entry's route may be. */
function clientsOf(host: Host, route: CarriedRoute) {
  const { from } = networksOf(route);
  if (route.arrival) return [{ arrival: route.arrival, source: endOf(sampleOf(from)) }];
  return ownAddresses(host, from)
    .filter(({ link }) => !INTERNAL.test(link.name))
    .map(({ link, cidr }) => ({
      arrival: link,
      source: endOf(sampleOf(route.source_cidr ? from : addressBits(cidr))),
    }));
}

/** A captured connection reaches the input chain with its original destination, and with the agent's mark. */
function refusesCaptured(host: Host, route: CarriedRoute, address: Bits): Refusal | undefined {
  const known = {
    kind: 'syn',
    destination: endOf(address),
    tracking: 'tracked',
    mark: word(MARK.service + 1),
  } as const;
  const own = { hook: 'input', priority: PRIORITY, to: { mark: word(MARK.own + 1) } } as const;
  return refusalOf(
    clientsOf(host, route).map((client) => walk(host, ['input'], newPacket({ ...known, ...client }), [own])),
  );
}

function refusesForwarding(host: Host, route: CarriedRoute): Refusal | undefined {
  const { from, to } = networksOf(route);
  const ways =
    route.side === 'entry'
      ? clientsOf(host, route).map((client) => ({ ...client, departure: TUNNEL }))
      : (route.departure
          ? [route.departure]
          : clientsOf(host, { ...route, arrival: undefined }).map(({ arrival }) => arrival)
        ).map((departure) => ({ source: endOf(sampleOf(from)), arrival: TUNNEL, departure }));
  return refusalOf(
    ways.map((way) => {
      const sent = newPacket({ ...way, kind: 'udp', destination: endOf(sampleOf(to)), tracking: 'tracked' });
      const reply: Packet = {
        ...sent,
        role: 'reply',
        source: sent.destination,
        destination: sent.source,
        arrival: way.departure,
        departure: way.arrival,
      };
      return inTurn(
        sent,
        [sent, reply].map((packet) => () => walk(host, ['forward'], packet)),
      );
    }),
  );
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

const obstacle = (
  { table, chain }: Refusal,
  refuses: FirewallObstacle['refuses'],
  steps: FirewallObstacle['steps'],
): FirewallObstacle => ({ table: tableName(table), chain, refuses, steps });

function obstaclesOfTable(host: Host, present: readonly CarriedRoute[]): readonly FirewallObstacle[] {
  const routes = present.length > 0 ? present : FUTURE_ROUTES;
  const captured = routes
    .filter(({ side }) => side === 'entry')
    .flatMap((route) =>
      beyondHost(host, networksOf(route).to).map((network) => ({
        network,
        // One address in each half: a rule may be for a route that has since been widened.
        refusal:
          refusesCaptured(host, route, sampleOf(network)) ??
          refusesCaptured(host, route, sampleOf(network, '10110101')),
      })),
    );
  const forwarded = routes.map((route) => ({ side: route.side, refusal: refusesForwarding(host, route) }));
  return [
    ...byChain(captured).map(({ refusal, all }) =>
      obstacle(
        refusal,
        'captured connections',
        admitCaptured(refusal, present.length > 0 ? [...new Set(all.map(({ network }) => network))] : []),
      ),
    ),
    ...byChain(forwarded).map(({ refusal, all }) =>
      obstacle(
        refusal,
        'traffic of tunnels',
        forwardTunnels(refusal, [...new Set(all.map(({ side }) => side))]),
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
}

/** Table by table, so that one firewall does not hide the next. */
export const obstacles = (host: Host, routes: readonly CarriedRoute[]): readonly FirewallObstacle[] =>
  host.tables
    .filter(({ chains }) => chains.some(({ base }) => base?.type === 'filter'))
    .flatMap((table) => obstaclesOfTable({ ...host, tables: [table] }, routes));
