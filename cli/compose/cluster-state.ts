import type { SiteLayout } from '../../projections/views.ts';
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { PEER_SETTINGS, type PeerField } from '../../src/vocabulary/peer-settings.ts';
import { mapPeers, type SettingField } from '../../src/vocabulary/service-settings.ts';
import { changedIn } from '../../src/vocabulary/setting.ts';
import { ADDED_SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import { ALL_SITES, INTERNET } from '../../src/vocabulary/sites.ts';
import type { Answer, Peer, Route, Service } from '../answers.ts';
import { show, textOf } from '../fields.ts';
import type { RuleState } from './access/spec.ts';
import { placeIn, withNarrowing } from './sites/spec.ts';
import type { PeerSpec, RouteSpec, ServiceSettings, SiteSpec } from './spec.ts';
import { routeSpecOf, settingsFrom } from './spec.ts';

/** The cluster as one agent knows it, in the terms of a compose file. */
export interface ClusterState {
  readonly members: readonly MemberState[];
  /** Absent if there are none. Their gateways have no client networks here. */
  readonly sites?: readonly SiteState[];
  /** Absent if there are none. */
  readonly access?: readonly RuleState[];
  readonly services: readonly ServiceState[];
}

export interface SiteState extends SiteSpec {
  readonly id: string;
  readonly gateway_ids: readonly string[];
}

export interface MemberState extends Omit<PeerSpec, 'shared_address'> {
  readonly id: string;
  readonly inside_address?: string;
  readonly endpoints: readonly string[];
  readonly is_local: boolean;
  /** The agent that was asked has no contact with it. */
  readonly unreachable: boolean;
  /** A member hears it, or some member could not be asked. */
  readonly mayBeAlive?: boolean;
  /** It answers, but not at its address, which another host may have. */
  readonly isHidden?: true;
}

/**
 * The member behind each address. A host that was bootstrapped anew is another peer, and the one it was stays a member until
 * it is deleted: the address is that of the one that answers, or else of the one that joined last.
 */
export function membersByAddress(members: readonly MemberState[]): ReadonlyMap<string, MemberState> {
  const found = new Map<string, MemberState>();
  for (const member of members) {
    // A limited member can take any address, and must not displace its holder.
    const key = `${member.address.toLowerCase()}${member.role === 'limited' ? ` ${member.name}` : ''}`;
    const other = found.get(key);
    if (other === undefined || other.unreachable || !member.unreachable) found.set(key, member);
  }
  return found;
}

/** The members that belong in a file: all but the former identities of reinstalled hosts. */
export function currentMembers(members: readonly MemberState[]): readonly MemberState[] {
  const holders = new Set(membersByAddress(members).values());
  return members.filter((member) => holders.has(member) || member.mayBeAlive);
}

export interface ServiceState extends ServiceSettings {
  readonly id: string;
  /** The id where the peer is no member any more; then it has no name. */
  readonly source_peer: string;
  readonly target_peer: string;
  readonly source_peer_id: string;
  readonly target_peer_id: string;
  readonly narrowed?: true;
  /** Of a connection between two sites. `far` is the destination of its route. */
  readonly connects?: NonNullable<Service['connects']> & { readonly far: string };
  readonly routes: readonly RouteState[];
}

export interface RouteState extends RouteSpec {
  readonly id: number;
}

export const EMPTY_STATE: ClusterState = { members: [], services: [] };

/** States of a peer that is in the cluster; `left` and `removed` ones are history. */
const PRESENT = new Set(['active', 'pending', 'unreachable']);

const cidrOf = <R extends object>(row: R, field: keyof R): Cidr | null =>
  (textOf(row, field) ?? null) as Cidr | null;

/** A past state lacks these. */
type Later =
  'heard_by' | 'reached_by' | 'inside_address' | Exclude<PeerField, 'name' | 'address' | 'api_access'>;
export type PeerRow = Pick<
  Peer,
  Exclude<keyof MemberState, 'unreachable' | 'mayBeAlive' | 'isHidden' | Later> | 'state'
> &
  Partial<Pick<Peer, Later>>;

/** Rows of `GET /v1/peers` and `GET /v1/services`, which hold their routes. */
export function readState(
  peers: readonly PeerRow[],
  services: readonly ServiceRow[],
  listed?: Answer<'GET /v1/sites'>,
): ClusterState {
  const gateways = new Set(listed?.sites.flatMap(({ gateway_ids }) => gateway_ids));
  const members = peers
    .filter((row) => PRESENT.has(row.state))
    .map(
      (row): MemberState => ({
        id: show(row, 'id'),
        ...changedIn(PEER_SETTINGS, gateways.has(row.id) ? { ...row, client_networks: [] } : row),
        name: show(row, 'name'),
        address: show(row, 'address'),
        ...(row.inside_address && { inside_address: row.inside_address }),
        endpoints: row.endpoints,
        api_access: row.api_access,
        is_local: row.is_local,
        unreachable: row.state === 'unreachable' && !row.reached_by,
        ...((row.reached_by === 'held' || row.reached_by === 'member') && { isHidden: true }),
        mayBeAlive: row.heard_by === null || (row.heard_by?.length ?? 0) > 0,
      }),
    );
  const names = new Map(members.map(({ id, name }) => [id, name]));
  const siteNames = new Map<string, string>(listed?.sites.map(({ id, name }) => [id, name]));
  const sites = listed?.sites.map(
    ({ id, name, shared_address, networks, ...site }): SiteState => ({
      id,
      name,
      ...placeIn(listed.layout as SiteLayout | null, id, (other) => siteNames.get(other)),
      gateway_ids: site.gateway_ids,
      gateways: site.gateways.map((one) => one.name),
      shared_address,
      networks,
      ...changedIn(ADDED_SITE_SETTINGS, site),
    }),
  );
  return {
    members,
    ...(sites?.length && { sites }),
    services: services.map(({ connects, ...row }) => {
      const service = readService(row, names);
      if (connects === undefined) return service;
      const { to_site_id: to } = connects;
      const far = connects.to_internet
        ? INTERNET
        : to === listed?.layout?.hub_id
          ? ALL_SITES
          : (siteNames.get(to) ?? to);
      return { ...withNarrowing(service, far), connects: { ...connects, far } };
    }),
  };
}

/** A service as both the API and a replayed projection have it. */
export type ServiceRow = Pick<Service, 'id' | 'connects' | SettingField> & {
  /** Only in a projection. */
  readonly site_link?: string;
  readonly routes: readonly Pick<Route, keyof RouteState>[];
};

export function readService(row: ServiceRow, names: ReadonlyMap<string, string>): ServiceState {
  return {
    id: row.id,
    source_peer_id: row.source_peer_id,
    target_peer_id: row.target_peer_id,
    ...settingsFrom(({ setting }) => mapPeers(setting, row[setting.field], (id) => names.get(id) ?? id)),
    routes: row.routes.map((route) => ({
      id: route.id,
      ...routeSpecOf({
        ...route,
        source_cidr: cidrOf(route, 'source_cidr'),
        dest_cidr: cidrOf(route, 'dest_cidr'),
      }),
    })),
  };
}
