import type { RuleSettings } from '../../src/commands/access/terms.ts';
import type { Cidr } from '../../src/vocabulary/brand.ts';
import type { DirectPaths } from '../../src/vocabulary/direct-paths.ts';
import { type Choice, choiceOf, choiceSuffix } from '../../src/vocabulary/net/route-choice.ts';
import { PEER_SETTINGS, type PeerSettings } from '../../src/vocabulary/peer-settings.ts';
import { ADDED_ROUTE_SETTINGS, type AddedRouteSettings } from '../../src/vocabulary/route-settings.ts';
import {
  mapPeers,
  peersIn,
  SETTINGS,
  type SettingField,
  type SettingTable,
  type SettingValue,
} from '../../src/vocabulary/service-settings.ts';
import { type Row, rowsOf, settingsIn } from '../../src/vocabulary/setting.ts';
import { type AddedSiteSettings, SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import type { BranchReach } from '../../src/vocabulary/sites.ts';
import { sideText } from '../text/route-sides.ts';

/** What a compose file says, in canonical form: defaults filled in, CIDRs as the agents write them. */
export interface ClusterSpec {
  /** Path as written. */
  readonly license: string | undefined;
  readonly peers: readonly PeerSpec[];
  /** A file without the key changes no site. */
  readonly sites?: readonly SiteSpec[] | undefined;
  /** A file without the key changes no access rule. */
  readonly access?: readonly RuleSettings[] | undefined;
  readonly services: readonly ServiceSpec[];
}

/** An added setting that is absent stays as it is. */
export interface SiteSpec extends AddedSiteSettings {
  readonly name: string;
  readonly hub: boolean;
  /** Null except for the hub. The file has it at the top. */
  readonly branches_reach: BranchReach | null;
  /** Like `branches_reach`. Absent if the file keeps the cluster's value. */
  readonly direct_paths?: DirectPaths | null | undefined;
  readonly standby_hub?: boolean;
  /** The branches with which it has a link. A file may name a link at either end. */
  readonly links?: readonly string[];
  /** Names of peers. */
  readonly gateways: readonly string[];
  /** The file does not say which peers serve the site, so its present gateways stay. */
  readonly keepsGateways?: true;
  readonly shared_address: string | null;
  readonly networks: readonly string[];
  /** The sites and peers whose networks it may overlap. The cluster does not store this. */
  readonly covers?: readonly string[];
}

export const SITE_KEYS = [
  ...SITE_SETTINGS,
  ...rowsOf({
    hub: { kind: 'boolean', default: false, help: 'Connect all other sites through this one.' },
    standby_hub: {
      kind: 'boolean',
      default: false,
      help: 'Pass on the traffic of the sites that cannot reach the hub.',
    },
    links: { kind: 'list', default: [], help: 'The branches with which this one has a link.' },
    covers: {
      kind: 'list',
      default: [],
      help: 'Confirms that the networks may overlap those of these sites or peers.',
    },
  }),
];

/** A member needs no address in the file. */
export const PEER_ROWS: readonly Row[] = PEER_SETTINGS.map(({ required: _, ...row }) =>
  row.field === 'name' ? { ...row, required: true } : row,
);

/** A setting that is absent stays as it is. The reach is canonical and sorted. */
export interface PeerSpec extends PeerSettings {
  readonly name: string;
  /** Empty if the file omits it. */
  readonly address: string;
  readonly api_access: NonNullable<PeerSettings['api_access']>;
  /** Another site uses the same private address, so only the name identifies the peer. */
  readonly shared_address?: boolean;
}

type Flat<Key> = Key extends `${infer Section}.${infer Name}` ? `${Section}_${Name}` : Key;

/** By their keys in the file, `interface.ipv4` as `interface_ipv4`. Peers are given by name. */
export type ServiceSettings = {
  readonly [Field in SettingField as Flat<SettingTable[Field]['key']>]: SettingValue<Field, string>;
};

export interface ServiceSpec extends ServiceSettings {
  readonly routes: readonly RouteSpec[];
  /** The file says `locked: false`. Without the key a lock stays. */
  readonly unlocks?: true;
  /** The file has no `on_failure`. An existing service keeps its own. */
  readonly keepsFailureAction?: true;
  /** It connects a branch and the hub, without a route to the whole far side. */
  readonly narrowed?: true;
  /** It is a connection between two sites, which the agent derives. */
  readonly isConnection?: true;
}

/** Only a narrowed route has a choice. An added setting is absent if the file or the agent does not say. */
export interface RouteSpec extends Partial<Choice<string>>, AddedRouteSettings {
  readonly priority: number;
  readonly source_cidr: Cidr | null;
  readonly dest_cidr: Cidr | null;
  readonly source_site?: string | null;
  readonly dest_site?: string | null;
}

export type ServiceField = keyof ServiceSettings;

/** Each setting with its place in the file: `key` within `section`, or within the service itself. */
export const SERVICE_FIELDS = SETTINGS.map((setting) => {
  const [key = '', section] = setting.key.split('.').reverse();
  // A section that can be switched off must say whether it is.
  const required = setting.default === undefined || key === 'enabled';
  return {
    setting,
    section,
    key,
    required,
    label: setting.key,
    field: setting.key.replace('.', '_') as ServiceField,
  };
});
export type FileField = (typeof SERVICE_FIELDS)[number];

export const settingsFrom = (read: (one: FileField) => unknown): ServiceSettings =>
  Object.fromEntries(
    SERVICE_FIELDS.map((one) => [one.field, read(one) ?? one.setting.default]),
  ) as ServiceSettings;

/** Nests one value for each setting as the file does. `wrap` makes the value of a section. */
export function nestFields<T>(
  fields: readonly FileField[],
  read: (one: FileField) => T,
  wrap: (section: Record<string, T>) => T,
): Record<string, T> {
  const within = (section: string) =>
    Object.fromEntries(fields.filter((one) => one.section === section).map((one) => [one.key, read(one)]));
  return Object.fromEntries(
    fields.map((one) =>
      one.section === undefined ? [one.key, read(one)] : [one.section, wrap(within(one.section))],
    ),
  );
}

export const sidesOf = (route: RouteSpec): string =>
  `${sideText(route, 'source') ?? 'any'} -> ${sideText(route, 'dest') ?? 'any'}`;

/** Two routes of a service are one when these are the same. */
export const routeKey = (route: RouteSpec): string =>
  `${route.priority} ${sidesOf(route)}${choiceSuffix(route)}`;

/** Names of all peers that a service refers to. */
export const peersOf = (service: ServiceSettings): readonly string[] =>
  SERVICE_FIELDS.flatMap(({ setting, field }) => peersIn(setting, service[field]));

export const withPeersRenamed = (
  service: ServiceSettings,
  renamed: ReadonlyMap<string, string>,
): ServiceSettings =>
  settingsFrom(({ setting, field }) =>
    mapPeers(setting, service[field], (name) => renamed.get(name) ?? name),
  );

/** The settings of a route, without its other fields. */
export const routeSpecOf = (route: RouteSpec): RouteSpec => ({
  priority: route.priority,
  source_cidr: route.source_cidr,
  dest_cidr: route.dest_cidr,
  ...(route.source_site != null && { source_site: route.source_site }),
  ...(route.dest_site != null && { dest_site: route.dest_site }),
  ...choiceOf(route),
  ...settingsIn(ADDED_ROUTE_SETTINGS, route),
});
