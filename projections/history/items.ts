import { choiceSuffix } from '../../events/net/route-choice.ts';
import { ruleText } from '../../events/text/access-text.ts';
import type { DesiredIptun, ListedState } from '../desired/contract.ts';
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
}

/** Counters and clock readings that change with every write say nothing a person asked for. */
const NOISE = new Set(['version', 'updated_at', 'created_hlc', 'joined_hlc', 'revoked_hlc']);

export const meaningful = (row: object): Readonly<Record<string, unknown>> =>
  Object.fromEntries(Object.entries(row).filter(([key, value]) => !NOISE.has(key) && value !== undefined));

/** What any desired state may hang on beside its own service. */
const MEMBERSHIP = ['any peer', 'any site', 'any license', 'any cluster'] as const;

const item = (
  projection: ProjectionName,
  id: string,
  label: string,
  row: object,
  behind: readonly string[],
): ComparedItem => ({ projection, id, label, row: row as ComparedItem['row'], behind });

type Items = Generator<ComparedItem>;

/** A state taken apart into things with an identity. */
export function* itemsOf(state: ReplayedState, nameOf: Names): Items {
  for (const row of state.peers ?? [])
    yield item('peers', row.id, `peer ${row.name}`, row, [row.id, ...MEMBERSHIP]);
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
    for (const { id, name, shared_address } of sites)
      yield item('cluster', id, `site ${name}`, { id, name, shared_address }, [id]);
    if (site_layout) yield item('cluster', 'sites', 'layout of the sites', site_layout, ['sites']);
    const siteName = (site: string) => sites.find(({ id }) => id === site)?.name;
    for (const { key, id, created_at: _, ...row } of access_rules)
      yield item('cluster', key, `access rule ${id}: ${ruleText(row, siteName)}`, row, [key]);
  }

  const ofService = (id: string): readonly string[] => [id, `routes of ${id}`, ...MEMBERSHIP];
  for (const row of state.interfaces ?? [])
    yield item('interfaces', row.service_id, `interface ${row.name}`, row, ofService(row.service_id));
  if (state.firewall) yield* firewallItems(state.firewall, nameOf, ofService);
  if (state.tproxy) yield* tproxyItems(state.tproxy, ofService);
  if (state.iptun) yield* iptunItems(state.iptun, nameOf, ofService);
}

type Names = (id: string) => string;
type Behind = (service: string) => readonly string[];

const cidrs = (source: string | null, dest: string | null): string =>
  `${source ?? 'any'} -> ${dest ?? 'any'}`;

function* firewallItems(firewall: ListedState['firewall'], nameOf: Names, behind: Behind): Items {
  for (const row of firewall.services)
    yield item('firewall', row.service_id, `mark of ${nameOf(row.service_id)}`, row, behind(row.service_id));
  for (const { family, source_length, dest_length, routes } of firewall.classes) {
    for (const route of routes) {
      const label = `${family} rule of route ${route.number} of ${nameOf(route.service_id)}`;
      const row = Object.assign({}, route, { family, source_length, dest_length });
      yield item('firewall', matchKey(route), label, row, [route.key, ...behind(route.service_id)]);
    }
  }
  const { transparent_exit } = firewall;
  yield item('firewall', 'transparent_exit', 'divert path', { transparent_exit }, [
    'any service',
    ...MEMBERSHIP,
  ]);
}

function* tproxyItems(tproxy: ListedState['tproxy'], behind: Behind): Items {
  for (const row of tproxy.entries)
    yield item('tproxy', `entry ${row.service_id}`, `entry of ${row.name}`, row, behind(row.service_id));
  for (const { destinations, ...row } of tproxy.exits) {
    yield item('tproxy', `exit ${row.service_id}`, `exit of ${row.name}`, row, behind(row.service_id));
    const pairs = new Set<string>();
    for (const one of destinations) {
      const pair = cidrs(one.source_cidr, one.dest_cidr) + choiceSuffix(one);
      if (pairs.has(pair)) continue;
      pairs.add(pair);
      yield item('tproxy', `exit ${row.service_id} ${pair}`, `exit of ${row.name} may dial ${pair}`, one, [
        `routes of ${row.service_id}`,
        ...behind(row.service_id),
      ]);
    }
  }
}

function* iptunItems(iptun: DesiredIptun, nameOf: Names, behind: Behind): Items {
  for (const { peer_id, mark, services } of iptun.peers) {
    const name = nameOf(peer_id);
    const users = services.map(({ service_id }) => service_id);
    yield item('iptun', peer_id, `tunnel to ${name}`, { peer_id, mark }, [...users, ...MEMBERSHIP]);
    for (const row of services)
      yield item(
        'iptun',
        `${peer_id} ${row.service_id}`,
        `${nameOf(row.service_id)} in the tunnel to ${name}`,
        row,
        behind(row.service_id),
      );
  }
}
