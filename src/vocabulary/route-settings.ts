/** The settings of a route, each described once. A field is also the key in cluster.yaml. */
import { PROTOCOLS } from './net/route-choice.ts';
import { addedRows, type Description, isDefault, rowsOf, type ValueOf } from './setting.ts';

/** Of a new route whose command gives none. */
export const DEFAULT_PRIORITY = 100;

/** These decide which traffic a route takes, and are in the events of the route itself. */
const MATCH = {
  priority: {
    kind: 'integer',
    min: 0,
    max: 65_535,
    placeholder: 'N',
    help: `0 to 65535. Among routes with equal prefixes, the higher number wins. A new route has ${DEFAULT_PRIORITY} by default.`,
  },
  source_cidr: { kind: 'cidr', default: null, placeholder: 'CIDR', help: 'Source network.' },
  dest_cidr: { kind: 'cidr', default: null, placeholder: 'CIDR', help: 'Destination network.' },
  source_site: {
    kind: 'site',
    default: null,
    placeholder: 'SITE',
    help: 'Match the networks of this site as the source.',
  },
  dest_site: {
    kind: 'site',
    default: null,
    placeholder: 'SITE',
    help: "Match the networks of this site as the destination. 'all' is every other site that the entry may reach.",
  },
  protocol: {
    kind: 'choice',
    choices: PROTOCOLS,
    default: null,
    placeholder: 'NAME',
    help: 'Match only this protocol.',
  },
  ports: {
    kind: 'networks',
    placeholder: 'PORTS',
    help: 'Match only these TCP and UDP destination ports, such as 22,8000-8100.',
  },
  except_cidrs: {
    kind: 'networks',
    default: [],
    flag: 'except',
    placeholder: 'CIDR',
    help: 'Exclude these networks from the destination.',
  },
} as const satisfies Record<string, Description>;

/** One event sets one of these for many routes, and null unsets it. `unset`: the meaning of a route without it. */
const ADDED = {
  include_local: {
    kind: 'boolean',
    default: false,
    unset: true,
    help: "Also capture traffic to the entry's attached networks.",
    added: { event: 'route.include_local_set' },
  },
  include_site: {
    kind: 'boolean',
    default: false,
    unset: true,
    help: "Also capture traffic to the entry's client networks behind other routers. --include-local implies it.",
    added: { event: 'route.include_site_set' },
  },
} as const satisfies Record<string, Description & Added>;

type Added = { readonly unset: unknown };
type AddedRouteField = keyof typeof ADDED;
/** `Unset` is null in requests and answers. A view lacks the field instead. */
export type AddedRouteSettings<Unset = null> = {
  readonly [Field in AddedRouteField]?: ValueOf<(typeof ADDED)[Field]> | Unset;
};

export const ADDED_ROUTE_SETTINGS = addedRows(rowsOf<AddedRouteField, Added>(ADDED, 'route'));
export type AddedRow = (typeof ADDED_ROUTE_SETTINGS)[number];
export const ROUTE_SETTINGS = [...rowsOf<keyof typeof MATCH, unknown>(MATCH), ...ADDED_ROUTE_SETTINGS];

const TYPES = new Set(ADDED_ROUTE_SETTINGS.map(({ added }) => added.event));

export const setsRoutes = <Event extends { readonly type: string }>(
  event: Event,
): event is Event & { readonly type: `route.${'include_local' | 'include_site' | 'settings'}_set` } =>
  TYPES.has(event.type);

/** The added settings for which `read` gives a value. */
export function addedOfRoute<Unset = null>(read: (row: AddedRow) => unknown) {
  const found: Record<string, unknown> = {};
  for (const row of ADDED_ROUTE_SETTINGS) {
    const value = read(row);
    if (value !== undefined) found[row.field] = value;
  }
  return found as AddedRouteSettings<Unset>;
}

/** The added settings that differ from their defaults, each named by its field or its flag. */
export const addedTexts = (route: AddedRouteSettings, by: 'field' | 'flag'): readonly string[] =>
  ADDED_ROUTE_SETTINGS.filter((row) => !isDefault(row, route[row.field])).map((row) =>
    route[row.field] === true ? row[by] : `${row[by]} ${route[row.field]}`,
  );
