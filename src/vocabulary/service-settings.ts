/**
 * The settings of a service, each described once. Event and API schemas, the projection, the decisions, CLI flags, help and
 * cluster.yaml follow from this table.
 */
import type { Cidr, PeerId } from './brand.ts';
import { ADDED_ROUTE_SETTINGS } from './route-settings.ts';
import { addedRows, type Description as Common, changedIn, rowsOf, type ValueOf } from './setting.ts';

type Description = Common & {
  readonly flag: string;
  /** Key in cluster.yaml; a dot nests it. */
  readonly key: string;
  readonly title: string;
  /** Shown in the FLAGS column of `services list` unless the setting has its default. */
  readonly letter?: string;
};

/** By field of the events and the API, in the order of cluster.yaml. An added setting is absent from views and answers while it has its default. */
const TABLE = {
  name: {
    kind: 'name',
    flag: 'name',
    placeholder: 'NAME',
    key: 'name',
    title: 'Name',
    help: 'Unique name of the service.',
  },
  source_peer_id: {
    kind: 'peer',
    flag: 'source-peer',
    placeholder: 'PEER',
    key: 'source_peer',
    title: 'Source',
    help: 'Peer where the traffic enters.',
  },
  target_peer_id: {
    kind: 'peer',
    flag: 'target-peer',
    placeholder: 'PEER',
    key: 'target_peer',
    title: 'Target',
    help: 'Peer where the traffic leaves.',
  },
  fallback_peer_ids: {
    kind: 'peers',
    max: 7,
    default: [],
    flag: 'fallback-peers',
    placeholder: 'PEERS',
    key: 'fallback_peers',
    title: 'Fallbacks',
    letter: 'F',
    help: 'Fallback exits, in order of preference. They are used while the target peer is unreachable.',
    added: { event: 'service.fallbacks_set' },
  },
  transport_type: {
    kind: 'choice',
    choices: ['tcp', 'kcp', 'auto'],
    default: 'tcp',
    flag: 'transport',
    placeholder: 'TYPE',
    key: 'transport_type',
    title: 'Transport',
    help: "Transport between the peers. 'auto' uses KCP (UDP) on high-latency or slow paths, and TCP otherwise.",
  },
  fully_transparent: {
    kind: 'boolean',
    default: false,
    flag: 'fully-transparent',
    key: 'fully_transparent',
    title: 'Transparent',
    letter: 'T',
    help: "Let the destination see the client's address, for TCP only (requires the 'tcp' transport and a service interface).",
  },
  keep_source: {
    kind: 'boolean',
    default: false,
    flag: 'keep-source',
    key: 'keep_source',
    title: 'Keep Source',
    letter: 'K',
    help: "Let servers see each client's own address, for all protocols. The service then carries only traffic from the source peer's client networks.",
    added: { event: 'service.keep_source_set' },
  },
  requires_interface: {
    kind: 'boolean',
    default: false,
    flag: 'requires-interface',
    key: 'interface.enabled',
    title: 'Requires Interface',
    letter: 'I',
    help: 'Give the service a network interface of its own on the source peer.',
  },
  desired_ipv4_cidr: {
    kind: 'cidr',
    family: 'ipv4',
    default: null,
    flag: 'desired-ipv4',
    placeholder: 'CIDR',
    key: 'interface.ipv4',
    title: 'Desired IPv4',
    help: 'IPv4 address of the interface, e.g. 10.1.0.5/24.',
  },
  desired_ipv6_cidr: {
    kind: 'cidr',
    family: 'ipv6',
    default: null,
    flag: 'desired-ipv6',
    placeholder: 'CIDR',
    key: 'interface.ipv6',
    title: 'Desired IPv6',
    help: 'IPv6 address of the interface, e.g. 2001:db8:1::5/64.',
  },
  bandwidth_limit_mbps: {
    kind: 'number',
    max: 1_000_000,
    default: 0,
    flag: 'bandwidth-limit',
    placeholder: 'MBPS',
    key: 'qos.bandwidth_limit_mbps',
    title: 'Bandwidth',
    letter: 'Q',
    help: 'Limit in Mbit/s in each direction; 0 is unlimited.',
  },
  traffic_class: {
    kind: 'choice',
    choices: ['high', 'normal', 'low'],
    default: 'normal',
    flag: 'class',
    placeholder: 'CLASS',
    key: 'qos.class',
    title: 'Class',
    letter: 'C',
    help: "Share of a saturated path between two peers. The classes 'high', 'normal' and 'low' have the weights 100, 10 and 1.",
    added: { event: 'service.class_set' },
  },
  use_standby: {
    kind: 'boolean',
    default: true,
    flag: 'standby',
    key: 'use_standby',
    title: 'Use Standby',
    letter: 'N',
    help: "Standby uplinks carry the service unless this is off (--no-standby), which also sets on_failure to 'reject'. --standby turns it on again.",
    added: { event: 'service.standby_use_set' },
  },
  on_failure: {
    kind: 'choice',
    choices: ['direct', 'reject'],
    // Of a new service. A stored service without the field has 'direct' (`failureActionOf`).
    default: 'reject',
    flag: 'on-failure',
    placeholder: 'ACTION',
    key: 'on_failure',
    title: 'On Failure',
    help: "What happens to traffic while the entry is stopped or no exit is reachable: 'reject' (blocked; the default for a new service) or 'direct' (bypassed, NOT encrypted).",
  },
  locked: {
    kind: 'boolean',
    default: false,
    flag: 'locked',
    key: 'locked',
    title: 'Locked',
    letter: 'L',
    help: 'Let only full members change or delete the service and its routes.',
    added: { event: 'service.lock_set' },
  },
} as const satisfies Record<string, Description>;

/** The fields of `service.created` and `service.updated`. Peers compare a digest of them in this order: never change the list. */
export const RELEASED_FIELDS = [
  'name',
  'source_peer_id',
  'target_peer_id',
  'transport_type',
  'requires_interface',
  'desired_ipv4_cidr',
  'desired_ipv6_cidr',
  'fully_transparent',
  'bandwidth_limit_mbps',
  'on_failure',
] as const;

export type SettingTable = typeof TABLE;
export type SettingField = keyof SettingTable;
export type Setting = Description & { readonly field: SettingField };
type ReleasedField = (typeof RELEASED_FIELDS)[number];

export type SettingValue<Field extends SettingField, Peer = PeerId, Address = Cidr> = ValueOf<
  SettingTable[Field],
  Peer,
  Address
>;

export type ServiceSettings<Peer = PeerId, Address = Cidr> = {
  readonly [Field in ReleasedField]: SettingValue<Field, Peer, Address>;
} & {
  readonly [Field in Exclude<SettingField, ReleasedField>]?: SettingValue<Field, Peer, Address>;
};

export const SETTINGS: readonly Setting[] = rowsOf<SettingField, Description>(TABLE, 'service');
export const settingOf = (field: SettingField) => SETTINGS.find((row) => row.field === field) as Setting;
export const ADDED_SETTINGS = addedRows(SETTINGS);
export const SERVICE_FIELDS = [...RELEASED_FIELDS, ...ADDED_SETTINGS.map(({ field }) => field)];

/** The added settings that differ from their defaults. */
export const addedValues = (values: Partial<Record<SettingField, unknown>>) =>
  changedIn(ADDED_SETTINGS, values) as Omit<ServiceSettings, ReleasedField>;

/**
 * The action that is in force. A bypass could take a standby uplink, so a service without standbys always rejects. Its stored
 * `on_failure` can still be `direct` after concurrent changes on two members.
 */
export const failureActionOf = (
  service: Partial<Pick<ServiceSettings, 'on_failure' | 'use_standby'>>,
): ServiceSettings['on_failure'] =>
  service.use_standby === false ? 'reject' : (service.on_failure ?? 'direct');

/** The settings that an event of this type may write. */
export const fieldsWrittenBy = (type: string): readonly SettingField[] =>
  type === 'service.created' || type === 'service.updated'
    ? RELEASED_FIELDS
    : ADDED_SETTINGS.filter(({ added }) => added.event === type).map(({ field }) => field);

/** The peers that a value names. */
export const peersIn = ({ kind }: Description, value: unknown): readonly string[] =>
  kind === 'peer' || kind === 'peers' ? [value ?? []].flat().map(String) : [];

/** The value with each peer replaced, such as a name by its id. Values of other kinds stay. */
export function mapPeers(setting: Description, value: unknown, replace: (peer: string) => string): unknown {
  const peers = peersIn(setting, value).map(replace);
  return setting.kind === 'peers' ? peers : (peers[0] ?? value);
}

export const routeWithoutAdded = (route: object): object =>
  Object.fromEntries(
    Object.entries(route).filter(([key]) => !ADDED_ROUTE_SETTINGS.some(({ field }) => field === key)),
  );
