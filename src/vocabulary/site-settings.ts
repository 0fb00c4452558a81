/** The settings of a site, each described once. A field is also the key in cluster.yaml. */
import { addedRows, type Description, rowsOf, type ValueOf } from './setting.ts';

/** These are in the events of 1.10, and the gateways and networks are stored with the peers. */
const RELEASED = {
  name: { kind: 'name', required: true, placeholder: 'NAME', help: 'Unique name of the site.' },
  gateways: {
    kind: 'list',
    placeholder: 'PEER,...',
    help: "The one or two peers at the site. A new site has the peer with the site's name, or else waits for a gateway.",
  },
  shared_address: {
    kind: 'cidr',
    default: null,
    placeholder: 'IP',
    help: 'The address that keepalived moves between two gateways, without a prefix length.',
  },
  networks: {
    kind: 'networks',
    required: true,
    placeholder: 'CIDR,...',
    help: "All networks of the site, including those behind its other routers. REAL=SEEN shows one under another prefix; '' for a hub without a LAN.",
  },
} as const satisfies Record<string, Description>;

/** Each is absent from views and answers while it has its default. */
const ADDED = {
  local_networks: {
    kind: 'networks',
    default: [],
    placeholder: 'CIDR,...',
    title: 'Local Networks',
    help: "Networks at the site that are not connected on purpose, such as a guest network; '' for none.",
    added: { event: 'site.local_networks_set' },
  },
  mapped_networks: {
    kind: 'list',
    default: [],
    placeholder: 'REAL=SEEN,...',
    title: 'Mapped Networks',
    help: "The real networks behind those that the other sites see. A network given as REAL=SEEN is added here; '' for none.",
    since: '2.0.0',
  },
  internet_through: {
    kind: 'choice',
    choices: ['uplink', 'hub'],
    default: 'uplink',
    placeholder: 'WAY',
    title: 'Internet Through',
    help: "Where the site's clients reach the internet: on its own uplink, or through the hub.",
    since: '2.0.0',
  },
  groups: {
    kind: 'list',
    default: [],
    placeholder: 'NAME=CIDR,...',
    title: 'Groups',
    help: "Names for networks of the site, which access rules can use, such as tills=10.1.5.0/24. Replaces all of the site's groups; '' for none.",
    since: '2.0.0',
  },
  counts_as: {
    kind: 'choice',
    choices: ['auto', 'branch', 'head-office'],
    default: 'auto',
    placeholder: 'ROLE',
    title: 'Counts As',
    help: "Whether 'branches' in an access rule includes the site. With auto, it does unless the site is the hub. A move of the hub sets it.",
    since: '2.0.0',
  },
} as const satisfies Record<string, Description & Added>;

type Added = Required<Pick<Description, 'title'>>;
type AddedField = keyof typeof ADDED;
export type AddedSiteSettings = { readonly [Field in AddedField]?: ValueOf<(typeof ADDED)[Field]> };

export const ADDED_SITE_SETTINGS = addedRows(rowsOf<AddedField, Added>(ADDED, 'site'));
export const SITE_SETTINGS = [...rowsOf<keyof typeof RELEASED, unknown>(RELEASED), ...ADDED_SITE_SETTINGS];
export type SiteField = (typeof SITE_SETTINGS)[number]['field'];

/** The event types whose data are settings of a site. */
export const SETS_SITE = ['site.updated', ...ADDED_SITE_SETTINGS.map(({ added }) => added.event)];

type Table = typeof RELEASED & typeof ADDED;
export type ListField = {
  [Field in SiteField]: Table[Field]['kind'] extends 'networks' ? Field : never;
}[SiteField];
/** These apply to the present list, so one such change never undoes another. */
export type ListEdits = { readonly [Field in `${'add' | 'remove'}_${ListField}`]?: readonly string[] };

export const LIST_EDITS = SITE_SETTINGS.filter(({ kind }) => kind === 'networks').flatMap(({ field, flag }) =>
  Object.entries({ add: 'Add', remove: 'Remove' }).map(([edit, verb]) => ({
    kind: 'networks' as const,
    field: `${edit}_${field}` as keyof ListEdits,
    flag: `${edit}-${flag}`,
    placeholder: 'CIDR,...',
    help: `${verb} these ${flag.replaceAll('-', ' ')}, and keep the others.`,
  })),
);
