/** The settings of a peer that an operator changes, each described once. A field is also the key in cluster.yaml. */
import { addedRows, type Description, rowsOf, type ValueOf } from './setting.ts';

const PORT = {
  kind: 'integer',
  min: 1,
  max: 65_535,
  placeholder: 'PORT',
  added: { event: 'peer.ports_set' },
} as const;
const LINES = {
  kind: 'list',
  default: [],
  placeholder: 'UPLINK,...',
  added: { event: 'peer.uplinks_set' },
} as const;

const TABLE = {
  name: { kind: 'name', required: true, placeholder: 'NAME', help: 'Unique name of the peer.' },
  address: {
    kind: 'address',
    required: true,
    placeholder: 'HOST:PORT',
    help: 'Address at which other members reach the peer. If you later change ADVERTISE_ADDRESS on the peer, that setting replaces this value.',
  },
  tproxy_port: {
    ...PORT,
    help: "Public port (TCP and UDP) for the peer's TPROXY_PORT. A later change to the port settings on the peer overrides this value.",
  },
  tunnel_port: {
    ...PORT,
    help: "Public UDP port for the peer's TUNNEL_PORT. A later change to the port settings on the peer overrides this value.",
  },
  uplinks: {
    ...LINES,
    help: "Active uplinks, each INTERFACE or INTERFACE@GATEWAY; '' for none.",
  },
  standby_uplinks: {
    ...LINES,
    help: "Metered uplinks that are used only when all active uplinks have failed; '' for none.",
  },
  client_networks: {
    kind: 'list',
    default: [],
    placeholder: 'CIDR,...',
    title: 'Client Networks',
    help: "The site's client networks; '' for none. With keep_source, servers see the original addresses of these clients.",
    added: { event: 'peer.client_networks_set' },
  },
  api_access: {
    kind: 'choice',
    choices: ['open', 'internal'],
    default: 'open',
    placeholder: 'ACCESS',
    title: 'API Access',
    help: "Who can use the peer's API: all clients ('open'), or only requests with the recovery token ('internal').",
  },
  forward_rules: {
    kind: 'choice',
    choices: ['apply', 'skip'],
    // Of a stored peer without the field. The commands give a new peer 'apply'.
    default: 'skip',
    placeholder: 'MODE',
    title: 'Forward Rules',
    help: "Whether the forward rules of the peer's firewall decide on carried TCP, as they do on UDP ('apply', as on every new peer), or TCP skips them ('skip').",
    added: { event: 'peer.forward_rules_set' },
  },
  // These two have events and a fold of their own (roles/).
  role: {
    kind: 'choice',
    choices: ['full', 'limited'],
    default: 'full',
    placeholder: 'ROLE',
    help: 'A full member may change everything. A limited member may change only its own addresses and services.',
  },
  reach: {
    kind: 'list',
    placeholder: 'CIDR,...',
    help: "The networks to which a limited member may add routes; '' for none.",
  },
} as const satisfies Record<string, Description>;

export type PeerField = keyof typeof TABLE;
export type PeerSettings = { readonly [Field in PeerField]?: ValueOf<(typeof TABLE)[Field]> };

export const PEER_SETTINGS = rowsOf<PeerField, unknown>(TABLE, 'peer');
export const ADDED_PEER_SETTINGS = addedRows(PEER_SETTINGS);
/** The event types whose data are settings of a peer. */
export const SETS_PEER = ['peer.updated', ...new Set(ADDED_PEER_SETTINGS.map(({ added }) => added.event))];
