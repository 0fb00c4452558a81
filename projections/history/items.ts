import { type Choice, choiceSuffix } from '../../src/vocabulary/net/route-choice.ts';
import { ruleText } from '../../src/vocabulary/text/access-text.ts';
import type { DesiredIptun, ListedState, Prefixes } from '../desired/contract.ts';
import { matchKey } from '../desired/precedence.ts';
import type { ProjectionName, ReplayedState } from './replay.ts';

/** One thing of a state that can be compared with itself at another moment. */
export interface ComparedItem {
  readonly projection: ProjectionName;
  readonly id: string;
  readonly label: string;
  readonly row: Readonly<Record<string, unknown>>;
  /** Entities whose events explain a change of it, the nearest first. */
  readonly behind: readonly string[];
  /** Set if no event writes the item: the services that it follows from, and for a destination of an exit its addresses. */
  readonly derived?: { readonly services: readonly string[]; readonly pair?: string };
}

/** Counters and clock readings that change with every write say nothing a person asked for. */
const NOISE = new Set(['version', 'updated_at', 'created_hlc', 'joined_hlc', 'revoked_hlc']);

export const meaningful = (row: object): Readonly<Record<string, unknown>> =>
  Object.fromEntries(Object.entries(row).filter(([key, value]) => !NOISE.has(key) && value !== undefined));

const item = (
  projection: ProjectionName,
  id: string,
  label: string,
  row: object,
  behind: readonly string[],
): ComparedItem => ({ projection, id, label, row: row as ComparedItem['row'], behind });

const derived = (
  projection: ProjectionName,
  id: string,
  label: string,
  row: object,
  from: NonNullable<ComparedItem['derived']>,
  routes: readonly string[] = [],
): ComparedItem => ({
  projection,
  id,
  label,
  row: row as ComparedItem['row'],
  behind: routes,
  derived: from,
});

const of = ({ service_id }: { readonly service_id: string }) => ({ services: [service_id] });

type Items = Generator<ComparedItem>;

/** A state taken apart into things with an identity. */
export function* itemsOf(state: ReplayedState, nameOf: Names): Items {
  for (const row of state.peers ?? []) yield item('peers', row.id, `peer ${row.name}`, row, [row.id]);
  for (const row of state.services ?? [])
    yield item('services', row.id, `service ${row.name}`, row, [row.id]);
  for (const row of state.routes ?? [])
    yield item('routes', row.key, `route ${row.id} of ${nameOf(row.service_id)}`, row, [
      row.key,
      `settings of ${row.key}`,
      row.service_id,
    ]);
  for (const row of state.credentials ?? [])
    yield item('credentials', row.client_id, `credential ${row.name ?? row.client_id}`, row, [row.client_id]);
  if (state.license)
    yield item('license', state.license.license_id, 'license', state.license, ['any license']);
  if (state.cluster) {
    const { sites = [], site_layout, access_rules = [], ...cluster } = state.cluster;
    yield item('cluster', 'cluster', 'cluster', cluster, ['any cluster']);
    // The changes of networks and gateways are listed with the peers.
    for (const { networks: _networks, gateways: _gateways, ...row } of sites)
      yield item('cluster', row.id, `site ${row.name}`, row, [row.id]);
    if (site_layout) yield item('cluster', 'sites', 'layout of the sites', site_layout, ['sites']);
    const siteName = (site: string) => sites.find(({ id }) => id === site)?.name;
    for (const { key, id, created_at: _, ...row } of access_rules)
      yield item('cluster', key, `access rule ${id}: ${ruleText(row, siteName)}`, row, [key]);
  }

  for (const row of state.interfaces ?? [])
    yield derived('interfaces', row.service_id, `interface ${row.name}`, row, of(row));
  if (state.firewall) yield* firewallItems(state.firewall, nameOf);
  if (state.tproxy) yield* tproxyItems(state.tproxy);
  if (state.iptun) yield* iptunItems(state.iptun, nameOf);
}

type Names = (id: string) => string;

export const pairOf = (one: Prefixes & Partial<Choice>): string =>
  `${one.source_cidr ?? 'any'} -> ${one.dest_cidr ?? 'any'}${choiceSuffix(one)}`;

function* firewallItems(firewall: ListedState['firewall'], nameOf: Names): Items {
  for (const row of firewall.services)
    yield derived('firewall', row.service_id, `mark of ${nameOf(row.service_id)}`, row, of(row));
  for (const { family, source_length, dest_length, routes } of firewall.classes) {
    for (const route of routes) {
      const label = `${family} rule of route ${route.number} of ${nameOf(route.service_id)}`;
      const row = Object.assign({}, route, { family, source_length, dest_length });
      yield derived('firewall', matchKey(route), label, row, of(route), [route.key]);
    }
  }
  const { transparent_exit } = firewall;
  yield derived('firewall', 'transparent_exit', 'divert path', { transparent_exit }, { services: [] });
}

function* tproxyItems(tproxy: ListedState['tproxy']): Items {
  for (const row of tproxy.entries)
    yield derived('tproxy', `entry ${row.service_id}`, `entry of ${row.name}`, row, of(row));
  for (const { destinations, ...row } of tproxy.exits) {
    yield derived('tproxy', `exit ${row.service_id}`, `exit of ${row.name}`, row, of(row));
    const pairs = new Set<string>();
    for (const one of destinations) {
      const pair = pairOf(one);
      if (pairs.has(pair)) continue;
      pairs.add(pair);
      const label = `exit of ${row.name} may dial ${pair}`;
      yield derived('tproxy', `exit ${row.service_id} ${pair}`, label, one, { ...of(row), pair });
    }
  }
}

function* iptunItems(iptun: DesiredIptun, nameOf: Names): Items {
  for (const { peer_id, mark, services } of iptun.peers) {
    const name = nameOf(peer_id);
    const users = { services: services.map(({ service_id }) => service_id) };
    yield derived('iptun', peer_id, `tunnel to ${name}`, { peer_id, mark }, users);
    for (const row of services) {
      const label = `${nameOf(row.service_id)} in the tunnel to ${name}`;
      yield derived('iptun', `${peer_id} ${row.service_id}`, label, row, of(row));
    }
  }
}
