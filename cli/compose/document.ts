import { DIRECT_PATHS, type DirectPaths } from '../../src/vocabulary/direct-paths.ts';
import { parseAddress } from '../../src/vocabulary/net/address.ts';
import type { PeerSettings } from '../../src/vocabulary/peer-settings.ts';
import { ROUTE_SETTINGS } from '../../src/vocabulary/route-settings.ts';
import type { Description, Row } from '../../src/vocabulary/setting.ts';
import type { BranchReach } from '../../src/vocabulary/sites.ts';
import type { ParsedRule } from './access/rules.ts';
import { RULE_KEYS } from './access/spec.ts';
import type { Fault, Range, Source } from './diagnostic.ts';
import type { Variables } from './interpolation.ts';
import { type Placed, Reader } from './reader.ts';
import {
  type FileField,
  PEER_ROWS,
  type RouteSpec,
  SERVICE_FIELDS,
  type ServiceSettings,
  SITE_KEYS,
  type SiteSpec,
} from './spec.ts';
import { parseYaml } from './yaml.ts';

/**
 * A compose file as it is written, every value with its place. A required text that could not be read is empty, so that the rest
 * of its entry can still be checked.
 */
export interface ParsedFile {
  readonly license: Placed<string> | undefined;
  readonly peers: readonly ParsedPeer[];
  readonly sites: readonly ParsedSite[] | undefined;
  readonly branches_reach: Placed<BranchReach> | undefined;
  readonly direct_paths: Placed<DirectPaths> | undefined;
  readonly access: readonly ParsedRule[] | undefined;
  readonly services: readonly ParsedService[];
}

export interface ParsedSite
  extends AllPlaced<Omit<SiteSpec, 'branches_reach' | 'direct_paths' | 'keepsGateways'>> {
  readonly name: Placed<string>;
}

type AllPlaced<Values> = { readonly [Field in keyof Values]?: Placed<NonNullable<Values[Field]>> };

export interface ParsedPeer extends AllPlaced<PeerSettings> {
  readonly at: Range;
  readonly name: Placed<string>;
  readonly address: Placed<string>;
  readonly shared_address: boolean;
}

/** A setting that the file omits has its default, placed at the service. Addresses are not checked yet. */
export type ParsedService = { readonly [Field in keyof ServiceSettings]: Placed<ServiceSettings[Field]> } & {
  readonly at: Range;
  /** False after a fault in its shape: a value that seems to be absent may only be unreadable. */
  readonly complete: boolean;
  readonly narrowed: boolean;
  readonly routes: readonly ParsedRoute[];
};

export interface ParsedRoute
  extends AllPlaced<Omit<RouteSpec, 'ports'> & { readonly ports: readonly string[] }> {
  readonly at: Range;
  readonly complete: boolean;
}

const TOP_KEYS = [
  'version',
  'license',
  'peers',
  'sites',
  'branches_reach',
  'direct_paths',
  'access',
  'services',
] as const;
const PEER_KEYS = [...PEER_ROWS.map(({ field }) => field), 'shared_address'];
const SERVICE_KEYS = [
  ...new Set(SERVICE_FIELDS.map(({ section, key }) => section ?? key)),
  'narrowed',
  'routes',
];
const ROUTE_KEYS = ROUTE_SETTINGS.map(({ field }) => field);

/** The bound that the API has (src/api/schemas/); a file beyond it is refused before anything is asked. */
const NAME_LENGTH = 63;
// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what is looked for
const CONTROL = /[\u0000-\u001f\u007f]/;

const WHOLE_START: Range = { start: 0, end: 1 };

/** Reads a compose file's text. Returns the faults in its shape, and as much of the file as could be read. */
export function parseFile(
  source: Source,
  variables: Variables,
  onOffset?: (offset: number) => void,
): { readonly file?: ParsedFile | undefined; readonly faults: readonly Fault[] } {
  const yaml = parseYaml(source.text, onOffset);
  if ('faults' in yaml) return yaml;
  const reader = new Reader(yaml.targets, variables);
  const file = readTop(reader, yaml.document.contents ?? undefined);
  return { file, faults: reader.faults };
}

type YamlNode = Parameters<Reader['mapping']>[0];

function readTop(reader: Reader, root: YamlNode): ParsedFile | undefined {
  if (root === undefined)
    return reader.refuse(WHOLE_START, 'the file is empty; it must begin with version: v1');
  const top = reader.mapping(root, 'the file', WHOLE_START, TOP_KEYS);
  if (top === undefined) return undefined;
  const start: Range = { start: top.at.start, end: top.at.start + 1 };
  const version = reader.text(top, 'version', 'the file');
  if (!top.entries.has('version')) reader.refuse(start, "version is missing; add 'version: v1'");
  else if (version !== undefined && version.value !== 'v1')
    reader.refuse(version.at, `version '${version.value}' is not known to this CLI, which reads v1`);
  if (!top.entries.has('peers'))
    reader.refuse(start, "peers is missing; list the hub with its address, as 'arctic compose export' does");
  const peerItems = reader.list(top.entries.get('peers'), 'peers');
  const peers = peerItems.flatMap(
    ({ node, at }, index) => readPeer(reader, node, at, `peers[${index}]`) ?? [],
  );
  const peersEntry = top.entries.get('peers');
  if (peersEntry !== undefined && reader.faults.length === 0 && !peers.some(({ address }) => address.value))
    reader.refuse(
      peersEntry.key,
      peers.length === 0
        ? 'peers has no entry; a cluster has at least one peer'
        : 'no peer has an address; give that of the hub, so that the file names its cluster',
    );
  const sitesEntry = top.entries.get('sites');
  const sites =
    sitesEntry &&
    reader
      .list(sitesEntry, 'sites')
      .flatMap(({ node, at }, index) => readSite(reader, node, at, `sites[${index}]`) ?? []);
  const branches_reach = needed(reader, top, 'branches_reach', 'the file', () =>
    reader.choice(top, 'branches_reach', 'the file', ['all', 'hub'] as const),
  );
  const direct_paths = needed(reader, top, 'direct_paths', 'the file', () =>
    reader.choice(top, 'direct_paths', 'the file', DIRECT_PATHS),
  );
  const accessEntry = top.entries.get('access');
  const access =
    accessEntry &&
    reader
      .list(accessEntry, 'access')
      .flatMap(({ node, at }, index) => readRule(reader, node, at, `access[${index}]`) ?? []);
  const services = reader
    .list(top.entries.get('services'), 'services')
    .flatMap(({ node, at }, index) => readService(reader, node, at, `services[${index}]`) ?? []);
  return {
    license: reader.text(top, 'license', 'the file'),
    peers,
    sites,
    branches_reach,
    direct_paths,
    access,
    services,
  };
}

/** What people call a thing (NameField of the catalogue). */
function readName(
  reader: Reader,
  name: Placed<string> | undefined,
  what: string,
): Placed<string> | undefined {
  if (name === undefined) return undefined;
  const length = name.value.length;
  const fits = length >= 1 && length <= NAME_LENGTH && !CONTROL.test(name.value);
  if (fits) return name;
  return reader.refuse(name.at, `${what} must have 1 to ${NAME_LENGTH} characters and no control characters`);
}

function missing(reader: Reader, mapping: MappingOf, what: string, keys: readonly string[]) {
  for (const key of keys) {
    if (!mapping.entries.has(key) && !mapping.meant.has(key))
      reader.refuse({ start: mapping.at.start, end: mapping.at.start + 1 }, `${what} lacks '${key}'`);
  }
}

/** A required value: absent was reported by `missing`, empty is reported here. */
function needed<T>(
  reader: Reader,
  mapping: { entries: ReadonlyMap<string, { key: Range }> },
  key: string,
  what: string,
  read: () => Placed<T> | undefined,
): Placed<T> | undefined {
  const before = reader.faults.length;
  const value = read();
  const entry = mapping.entries.get(key);
  if (value === undefined && entry !== undefined && reader.faults.length === before)
    reader.refuse(entry.key, `${what}.${key} has no value`);
  return value;
}

function readPeer(reader: Reader, node: YamlNode, at: Range, what: string): ParsedPeer | undefined {
  const mapping = reader.mapping(node, what, at, PEER_KEYS);
  if (mapping === undefined) return undefined;
  const unread = { value: '', at: mapping.at };
  const settings = readSettings(reader, mapping, PEER_ROWS, what);
  const shared_address = reader.boolean(mapping, 'shared_address', what)?.value ?? false;
  return { at: mapping.at, name: unread, address: unread, ...settings, shared_address };
}

function readSite(reader: Reader, node: YamlNode, at: Range, what: string): ParsedSite | undefined {
  const mapping = reader.mapping(
    node,
    what,
    at,
    SITE_KEYS.map(({ field }) => field),
  );
  return (
    mapping && { name: { value: '', at: mapping.at }, ...readSettings(reader, mapping, SITE_KEYS, what) }
  );
}

function readRule(reader: Reader, node: YamlNode, at: Range, what: string): ParsedRule | undefined {
  const mapping = reader.mapping(node, what, at, [
    ...RULE_KEYS.map(({ field }) => field),
    'expires',
    'reason',
  ]);
  if (mapping === undefined) return undefined;
  return {
    at: mapping.at,
    ...readSettings(reader, mapping, RULE_KEYS, what),
    expires: mapping.entries.has('expires')
      ? needed(reader, mapping, 'expires', what, () => reader.text(mapping, 'expires', what))
      : undefined,
    reason: reader.text(mapping, 'reason', what),
  };
}

/** The settings of a table that the mapping has, by field. */
function readSettings(reader: Reader, from: MappingOf, rows: readonly Row[], what: string): object {
  const found: Record<string, Placed<unknown>> = {};
  for (const row of rows) {
    if (row.required) missing(reader, from, what, [row.field]);
    if (!from.entries.has(row.field)) continue;
    const read = () => readValue(reader, from, row, row.field, what);
    // An unset variable must not make a route take every protocol or address.
    const isNeeded =
      row.required ||
      row.kind === 'site' ||
      row.kind === 'address' ||
      (row.kind === 'choice' && row.default === null);
    const placed = isNeeded ? needed(reader, from, row.field, what, read) : read();
    if (placed !== undefined) found[row.field] = placed;
  }
  return found;
}

function readAddress(
  reader: Reader,
  address: Placed<string> | undefined,
  what: string,
): Placed<string> | undefined {
  if (address === undefined) return undefined;
  if (parseAddress(address.value) !== undefined) return address;
  const bare = address.value.replace(/^https?:\/\//i, '').replace(/\/$/, '');
  const better = [bare, `${bare}:8080`].find(parseAddress);
  const hint = better === undefined ? 'such as 10.0.0.2:8080 or [2001:db8::2]:8080' : `so write ${better}`;
  return reader.refuse(address.at, `${what}.address must be HOST:PORT, ${hint}`);
}

function readService(reader: Reader, node: YamlNode, at: Range, what: string): ParsedService | undefined {
  const faults = reader.faults.length;
  const mapping = reader.mapping(node, what, at, SERVICE_KEYS);
  if (mapping === undefined) return undefined;
  const sections = [...new Set(SERVICE_FIELDS.map(({ section }) => section))];
  const settings = sections.flatMap((section) => readSection(reader, mapping, section, what));
  const routes = reader
    .list(mapping.entries.get('routes'), `${what}.routes`)
    .flatMap((item, index) => readRoute(reader, item.node, item.at, `${what}.routes[${index}]`) ?? []);
  return {
    ...(Object.fromEntries(settings) as Pick<ParsedService, keyof ServiceSettings>),
    at: mapping.at,
    narrowed: reader.boolean(mapping, 'narrowed', what)?.value ?? false,
    complete: reader.faults.length === faults,
    routes,
  };
}

type MappingOf = NonNullable<ReturnType<Reader['mapping']>>;

/** A nested mapping, or undefined when the key is not there or has nothing behind it. */
function nested(reader: Reader, from: MappingOf, key: string, what: string, keys: readonly string[]) {
  const entry = from.entries.get(key);
  if (entry?.value === undefined || isEmpty(entry.value)) return undefined;
  return reader.mapping(entry.value, `${what}.${key}`, entry.key, keys);
}

const isEmpty = (node: NonNullable<YamlNode>): boolean => 'value' in node && node.value === null;

function readSection(reader: Reader, service: MappingOf, section: string | undefined, outer: string) {
  const fields = SERVICE_FIELDS.filter((one) => one.section === section);
  const keys = fields.map(({ key }) => key);
  const mapping = section === undefined ? service : nested(reader, service, section, outer, keys);
  const what = section === undefined ? outer : `${outer}.${section}`;
  const placedIn = (from: MappingOf, one: FileField) => {
    const read = () => readValue(reader, from, one.setting, one.key, what);
    if (!one.required) return read();
    missing(reader, from, what, [one.key]);
    return needed(reader, from, one.key, what, read);
  };
  return fields.map(
    (one) =>
      [
        one.field,
        (mapping && placedIn(mapping, one)) ?? {
          value: one.setting.default === undefined ? '' : one.setting.default,
          at: service.at,
        },
      ] as const,
  );
}

function readValue(
  reader: Reader,
  from: MappingOf,
  setting: Description,
  key: string,
  what: string,
): Placed<unknown> | undefined {
  switch (setting.kind) {
    case 'name':
    case 'site':
      return readName(reader, reader.text(from, key, what), `${what}.${key}`);
    case 'address':
      return readAddress(reader, reader.text(from, key, what), what);
    case 'list':
    case 'networks':
      return reader.words(from, key, what);
    case 'peer':
    case 'cidr':
      return reader.text(from, key, what);
    case 'peers':
      return reader.texts(from, key, what, setting.max);
    case 'boolean':
      return reader.boolean(from, key, what);
    case 'number':
      return reader.number(from, key, what, { min: 0, max: setting.max, whole: false });
    case 'integer':
      return reader.number(from, key, what, { ...setting, whole: true });
    case 'choice':
      return reader.choice(from, key, what, setting.choices);
  }
}

function readRoute(reader: Reader, node: YamlNode, at: Range, what: string): ParsedRoute | undefined {
  const faults = reader.faults.length;
  const mapping = reader.mapping(node, what, at, ROUTE_KEYS);
  if (mapping === undefined) return undefined;
  const settings = readSettings(reader, mapping, ROUTE_SETTINGS, what);
  return { ...settings, at: mapping.at, complete: reader.faults.length === faults };
}
