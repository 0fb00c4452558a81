/** Notes on routes that cover a network of their entry. A note never fails a command. */

import type { Terms } from '../../projections/desired/declared-networks.ts';
import {
  coverageOf,
  type LocalNetwork,
  type Prefixes,
  type SparedPart,
} from '../../projections/desired/local-networks.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { Client } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { ipv6Notes, takesAllIpv4 } from './ipv6-note.ts';
import { withNetworks } from './route-sides.ts';

/** Undefined: the agent could not be asked. */
export async function askNetworks(
  client: Client,
  peerId?: string,
): Promise<readonly LocalNetwork[] | undefined> {
  try {
    const headers = peerId === undefined ? {} : { 'x-arctic-peer': peerId };
    return (await client.get('/v1/networks', { headers })).networks;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return undefined;
  }
}

export interface NotedRoute extends Prefixes, Omit<Terms, 'declared'> {
  /** Absent for a new route with the default. */
  readonly include_local?: boolean | null | undefined;
  readonly include_site?: boolean | null | undefined;
}

const MOST_NOTES = 10;

const listOf = (parts: readonly SparedPart[]): string =>
  `network${parts.length === 1 ? '' : 's'} ${parts.map(({ cidr, network }) => (network ? `${cidr} on ${network.interface}` : cidr)).join(', ')}`;

/** @param include how the operator says `include_local` in this command */
export async function localNotes(
  client: Client,
  entry: {
    readonly id: string;
    readonly name: string;
    readonly client_networks?: readonly string[] | undefined;
  },
  routes: readonly NotedRoute[],
  include: string,
): Promise<readonly string[]> {
  const coverage = coverageOf((await askNetworks(client, entry.id)) ?? []);
  const declared = { own: entry.client_networks ?? [], others: [] };
  const notes = routes.flatMap(({ include_local = false, ...route }) => {
    const { parts, guarded, behind } = coverage({ ...route, include_local }, { ...route, declared });
    const subject = `Note: the route ${route.dest_cidr === null ? `from ${route.source_cidr}` : `to ${route.dest_cidr}`}`;
    const onUplinks =
      guarded.length === 0
        ? []
        : [
            `${subject} carries ${entry.name}'s uplink ${listOf(guarded)}, because its service has reject. To keep that traffic local, exclude it from the route.`,
          ];
    const covered = [
      ...parts.filter(({ cidr, network }) => cidr === network.cidr),
      ...(include_local === false && route.include_site === false ? behind.map((cidr) => ({ cidr })) : []),
    ];
    if (covered.length === 0) return onUplinks;
    const own = `${entry.name}'s own ${listOf(covered)}`;
    if (include_local !== false) return [`${subject} captures ${own}.`];
    const effect = covered.some(({ cidr }) => cidr === route.dest_cidr)
      ? `carries nothing, because it excludes ${own}`
      : `excludes ${own}`;
    return [`${subject} ${effect}. To capture that traffic, use ${include}.`, ...onUplinks];
  });
  const more = notes.length - MOST_NOTES;
  return more > 1
    ? [...notes.slice(0, MOST_NOTES), `Note: ${more} more routes cover networks of ${entry.name}.`]
    : notes;
}

/** The notes on routes that are stored. */
export async function routeNotes(
  client: Client,
  serviceId: string,
  numbers: readonly number[],
): Promise<readonly string[]> {
  try {
    const path = `/v1/services/${encodeURIComponent(serviceId)}` as const;
    const service = await client.get(path, { query: { routes: false } });
    const entry = await client.get(`/v1/peers/${service.source_peer_id}`);
    if (entry.state !== 'active')
      return [
        `Note: ${entry.name} is ${entry.state}, so Arctic could not check whether the route overlaps that host's attached networks.`,
      ];
    const routes: (NotedRoute & { readonly priority: number })[] = [];
    for (const number of numbers)
      routes.push(
        ...withNetworks({
          ...(await client.get(`${path}/routes/${String(number)}`)),
          exits: namedExits(service),
          on_failure: service.on_failure,
        }),
      );
    const notes = await localNotes(
      client,
      entry,
      routes,
      `'arctic routes update ${numbers.length > 1 ? 'ROUTE' : numbers[0]} --service ${shellWord(service.name)} --include-local'`,
    );
    const wide = routes.find(takesAllIpv4);
    if (wide === undefined) return notes;
    const own = await client.list('/v1/services', 'services', { source_peer_id: entry.id });
    const add = `arctic routes add --service ${shellWord(service.name)} --priority ${wide.priority}`;
    const remedy = `run '${add} ${wide.source_cidr === null ? '--dest-cidr ::/0' : '--source-cidr IPV6_NETWORK'}'`;
    return [...notes, ...ipv6Notes(service.name, own, remedy)];
  } catch (error) {
    if (error instanceof Failure) return [];
    throw error;
  }
}
