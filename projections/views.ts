import type { EventData } from '../events/catalogue.ts';
import type { Signed, Standing } from '../events/roles/standing.ts';
import type { AccessTerms } from '../src/vocabulary/access.ts';
import type {
  Cidr,
  ClientId,
  ClusterId,
  CustomerId,
  EventId,
  Hlc,
  LicenseId,
  PeerId,
  RouteKey,
  ServiceId,
  SiteId,
} from '../src/vocabulary/brand.ts';
import type { Choice } from '../src/vocabulary/net/route-choice.ts';
import type { PeerSettings } from '../src/vocabulary/peer-settings.ts';
import type { AddedRouteSettings } from '../src/vocabulary/route-settings.ts';
import type { ServiceSettings } from '../src/vocabulary/service-settings.ts';
import type { AddedSiteSettings } from '../src/vocabulary/site-settings.ts';
import type { BranchReach } from '../src/vocabulary/sites.ts';
import type { Refusals } from './folds/roles.ts';

/**
 * The read side: what the cluster is believed to be, as folded from the log. Rows are immutable; a change makes a new row.
 * `version` counts the config events about the entity and is what `If-Match` compares. An added setting is absent until it is set.
 */
export interface PeerView extends PeerSettings {
  readonly id: PeerId;
  readonly name: string;
  /** base64, 32 bytes. Empty while it is not known which of `stated_keys` is the peer's. */
  readonly public_key: string;
  /** Keys that members gave it and that are not believed before its own events have shown which one signs them. */
  readonly stated_keys?: readonly string[];
  readonly address: string;
  readonly endpoints: readonly string[];
  /** The agent's own `host:port`, while `address` is one that it has adopted from a NAT. */
  readonly inside_address?: string;
  /** The ports to dial there. */
  readonly inside_tproxy_port?: number;
  readonly inside_tunnel_port?: number;
  /** The IP addresses of each declared uplink, by its name. Absent until the peer has announced one. */
  readonly uplink_addresses?: Readonly<Record<string, readonly string[]>>;
  readonly api_access: 'open' | 'internal';
  /** From the log alone; `active`, `pending` and `unreachable` are told apart by sessions (src/gossip). */
  readonly membership: 'member' | 'left' | 'removed' | 'set_aside';
  /** Both are absent for a full member. Not part of the digest. */
  readonly role?: 'limited';
  readonly reach?: readonly string[];
  /** The site whose gateway it is or, for a former member, was. `client_networks` are then those of the site. */
  readonly site_id?: SiteId;
  /** It held the shared address of its site last. */
  readonly is_active_gateway?: true;
  /** Has its own `peer.registered` arrived, or do we only know the admission. */
  readonly registered: boolean;
  /** Set by `peer.removed`: the last sequence number that stands, until the history is pinned (`RolesView.ends`). */
  readonly last_seq: number | undefined;
  /** It signed two histories that part at this sequence number: from there on nothing of it counts. Absent for everyone else. */
  readonly forked_at?: number;
  /** Leaves and removals that stand; an admission that is to bring the peer back names them in `readmits`. */
  readonly departures: readonly EventId[];
  readonly agent_version: string | undefined;
  readonly created_at: string;
  readonly joined_hlc: Hlc;
  readonly version: number;
}

export interface ServiceView extends ServiceSettings {
  readonly id: ServiceId;
  /** Set if it is a connection between two sites, which follows from their table (sites/connections.ts). */
  readonly connects?: { readonly site_id: SiteId; readonly to_site_id: SiteId; readonly to_internet?: true };
  /** Only of a direct path in a host's own views (sites/with-direct-paths.ts): the connection that its traffic counts for. */
  readonly counts_for?: ServiceId;
  /** The mark that 1.11 stored on such a connection (sites/stored-connections.ts). Not part of the digest. */
  readonly site_link?: string | null;
  readonly created_at: string;
  readonly updated_at: string;
  readonly created_hlc: Hlc;
  readonly version: number;
}

/** The stored facts of a service ID that belongs to a connection between two sites, or may come to. */
export interface ConnectionRecord {
  /** Has a name only if an operator chose it after the binding. */
  readonly settings: Partial<ServiceSettings>;
  /** `order` sorts as the events do. */
  readonly binding?: EventData['service.connection_set'] & { readonly order: string };
  readonly isDeleted?: true;
  readonly version: number;
  readonly updated_at?: string;
  /** Only if an event has created a service with this ID. */
  readonly created_hlc?: Hlc;
}

/** One gateway sends to one other site. */
export interface Connection {
  readonly entry: PeerId;
  readonly from: SiteId;
  readonly to: SiteId;
  /** The sites whose networks it takes: `to`, or all if that is the hub. A second connection to the hub may take `INTERNET`. */
  readonly dest_site_id: string;
  /** Neither end is the hub. */
  readonly is_direct: boolean;
  /** The next hops while `to` cannot be reached, in order of preference. */
  readonly via: readonly SiteId[];
}

export interface Connected extends Connection {
  readonly service: ServiceView;
  /** Its route to the far side, or the narrower ones that an operator chose before 2.0. */
  readonly routes: readonly RouteView[];
}

export interface Derived extends Connected {
  /** The rows stay the same objects while these two do. */
  readonly terms: string;
  readonly record: ConnectionRecord | undefined;
}

/** Immutable. */
export interface Connections {
  readonly byId: ReadonlyMap<ServiceId, Derived>;
  readonly routes: ReadonlyMap<RouteKey, RouteView>;
}

/** The services and routes as events have written them. */
export interface StoredServices {
  readonly services: Collection<ServiceId, ServiceView>;
  readonly routes: RouteCollection;
  /** The same map until a record changes. */
  records(): ReadonlyMap<ServiceId, ConnectionRecord>;
}

/** Only a narrowed route has a choice. Older agents do not know such a route, so it is not part of the digest. */
export interface RouteView extends Partial<Choice>, AddedRouteSettings<never> {
  readonly key: RouteKey;
  /** The number people see; unique in its service (a number proposed twice stays with the earlier by (hlc, origin)). */
  readonly id: number;
  readonly service_id: ServiceId;
  readonly priority: number;
  readonly source_cidr: Cidr | null;
  readonly dest_cidr: Cidr | null;
  /** In place of the network of that side. Read the traffic of such a route with sites/matches.ts. */
  readonly source_site_id?: string;
  readonly dest_site_id?: string;
  /** It follows from the table of sites, and no command changes it. */
  readonly is_derived?: true;
  /** Only in a match at a gateway: the prefix length of the narrowest network of a site that contains its destination. */
  readonly site_length?: number;
  readonly created_at: string;
  readonly created_hlc: Hlc;
  readonly version: number;
}

/** The stored facts of a site. */
export interface SiteRecord extends AddedSiteSettings {
  readonly id: SiteId;
  /** Unique. If two hosts gave one name to two sites, the younger site has a suffix. */
  readonly name: string;
  /** The address that moves between its two gateways. */
  readonly shared_address: string | null;
  /** In a view, only a site that waits for its first gateway has this field. */
  readonly declared_networks?: readonly string[];
}

export interface SiteView extends SiteRecord {
  /** Oldest first, without former members. A site that has lost its last gateway keeps its networks. */
  readonly gateways: readonly PeerId[];
  readonly networks: readonly Cidr[];
}

export interface SiteLayout {
  readonly hub_id: SiteId;
  readonly branches_reach: BranchReach;
  /** A branch that passes on the traffic of the sites that cannot reach the hub. */
  readonly standby_hub_id?: SiteId;
  /** The pairs of branches with a link. Sorted, and absent if there is none. */
  readonly links?: readonly (readonly SiteId[])[];
  /** Branches look for direct paths by themselves. Absent: only links have one. */
  readonly direct_paths?: 'auto';
}

/** A private network that has left a site, and that nobody has released. */
export interface BlockedNetwork {
  readonly cidr: Cidr;
  readonly site_id: SiteId;
}

/** Immutable. */
export interface SitesView {
  /** Oldest first. */
  readonly all: readonly SiteView[];
  /** Undefined unless the sites are connected through a hub. */
  readonly layout: SiteLayout | undefined;
  /** False until `site.services_retired`: stored services then connect the sites, as in 1.11. */
  readonly hasTable: boolean;
  /** Sorted. */
  readonly blocked: readonly BlockedNetwork[];
  get(id: string | undefined): SiteView | undefined;
  /** Also by another Unicode form of its name. */
  named(name: string): SiteView | undefined;
  /** Also of a deleted site. */
  nameOf(id: string): string | undefined;
  /** Whether the peer has ever been a gateway. */
  hasHad(peer: PeerId): boolean;
}

export interface AccessRuleView extends AccessTerms {
  /** Never changes and never collides. */
  readonly key: string;
  /** The number that people see. A number that two hosts proposed stays with the earlier rule. */
  readonly id: number;
  readonly reason: string | null;
  readonly created_at: string;
}

export interface AccessNumbers {
  /** The number that the next rule should propose. */
  readonly next: number;
  /** Also of a deleted rule. */
  numberOf(key: string): number | undefined;
  /** The keys of all rules that some host may have shown under this number, deleted ones too. */
  meaningsOf(number: number): readonly string[];
  /** Also a deleted rule. */
  addedAs(key: string): AccessRuleView | undefined;
  /** The rules with an expiry that no event has ended. They include those that have expired on this host's clock. */
  expiring(): readonly AccessRuleView[];
}

export interface CredentialView {
  readonly client_id: ClientId;
  /** The name it was given. `namesIn` also knows the default name of a bootstrap credential. */
  readonly name?: string;
  /** The peer whose bootstrap created it. */
  readonly bootstrap_of?: PeerId;
  readonly secret_hash: string;
  /** The peer on whose host the secret was made, and therefore seen. */
  readonly made_by: PeerId;
  /** That peer, while it is limited. The credential then works only there. */
  readonly site?: PeerId;
  /** Secrets before it that may still be taken, the latest first. */
  readonly previous: readonly {
    readonly secret_hash: string;
    readonly made_by: PeerId;
    readonly valid_until_ms: number;
  }[];
  readonly scopes: readonly string[];
  readonly license_id: LicenseId;
  readonly shared: boolean;
  readonly revoked: boolean;
  readonly revoked_hlc: Hlc | undefined;
  readonly created_at: string;
  readonly created_hlc: Hlc;
  readonly version: number;
}

export interface LicenseDocumentView {
  readonly license_id: LicenseId;
  readonly customer_id: CustomerId;
  readonly issued_at: string;
  readonly expires_at: string;
  readonly max_nodes: number;
  readonly max_services: number;
  readonly features: readonly string[];
  readonly signature: string;
}

/** A license that would be in force if this host trusted its issuer. */
export interface UntrustedLicense {
  readonly license: LicenseDocumentView;
  readonly installed_by: readonly PeerId[];
}

export interface LockView {
  readonly fence: number;
  readonly holder: string;
  readonly purpose: string;
  readonly expires_at_ms: number;
  readonly peer_id: PeerId;
}

export interface ClusterView {
  /** Undefined until bootstrapped. The smallest of all known ids. */
  readonly cluster_id: ClusterId | undefined;
  readonly customer_id: CustomerId | undefined;
  readonly name: string | null;
  readonly description: string | null;
  readonly created_at: string | undefined;
  readonly lock: LockView | undefined;
  readonly last_fence: number;
}

export interface InvitationView {
  readonly id: string;
  /** The only member that accepts it. */
  readonly issuer: PeerId;
  /** The credential that created it; null for the recovery token. */
  readonly credential: ClientId | null;
  readonly secret_hash: string;
  readonly expires_at_ms: number;
  readonly created_hlc: Hlc;
  /** Present if it admits a limited member. */
  readonly reach?: readonly string[];
  /** Present if it admits the successor of this peer. */
  readonly replaces?: PeerId;
  readonly client_networks?: readonly string[];
  /** The sites and peers whose networks those may overlap. */
  readonly covers?: readonly string[];
  /** Present if the host may become a gateway: of this site, or with null of a new one. */
  readonly site_id?: SiteId | null;
  /** Present if that site becomes the standby hub. */
  readonly standby_hub?: true;
  /** Present if it is shared: its hosts wait, and an operator can admit so many of them. */
  readonly uses?: number;
  /** Present if it admits a host that has waited with this shared invitation. */
  readonly shared_id?: string;
  readonly used_by: PeerId | undefined;
  readonly revoked: boolean;
}

export interface AdmissionView {
  /** The `admission.closed` events in force; without one, a member of 1.11 admits any host that has the license. */
  readonly closures: readonly EventId[];
  /** Oldest first. */
  readonly invitations: readonly InvitationView[];
}

export interface RolesView extends Standing {
  readonly refusals: ReadonlyMap<PeerId, Refusals>;
  /** The number of an origin's last event here, refused ones included. */
  lastSeqOf(origin: PeerId): number;
  /** Whether an event has no effect because its origin was limited or had departed. */
  ignores(event: Signed): boolean;
  /** Whether that is because of a limit, except for the events with which a host joins. */
  refuses(event: Signed): boolean;
}

/** What decisions and the API read. Maps keep creation order by (hlc, origin) when listed with `list()`. */
export interface Views {
  readonly cluster: () => ClusterView;
  readonly admission: () => AdmissionView;
  readonly roles: () => RolesView;
  readonly sites: () => SitesView;
  /** Oldest first. The same array until a rule changes. */
  readonly accessRules: () => readonly AccessRuleView[];
  readonly accessNumbers: () => AccessNumbers;
  /** The license in force: the latest issued (ties: larger id) of those installed that this host trusts. */
  readonly license: () => LicenseDocumentView | undefined;
  /** The latest issued of all, when it is not that one. */
  readonly untrustedLicense: () => UntrustedLicense | undefined;
  readonly peers: Collection<PeerId, PeerView>;
  readonly services: Collection<ServiceId, ServiceView>;
  readonly routes: RouteCollection;
  /** `services` and `routes` have those of `stored` that operators made, and those of `connections`. */
  readonly stored: StoredServices;
  readonly connections: () => Connections;
  readonly credentials: Collection<ClientId, CredentialView>;
}

export interface Collection<K, V> {
  get(id: K): V | undefined;
  /** Live rows (deleted ones are gone; left and removed peers and revoked credentials stay), oldest first. */
  list(): readonly V[];
  readonly size: number;
}

export interface RouteCollection {
  get(key: RouteKey): RouteView | undefined;
  byNumber(service: ServiceId, number: number): RouteView | undefined;
  /** Every route that may have been shown under this number on some host, deleted ones too. The present holder comes first. */
  meaningsOf(service: ServiceId, number: number): readonly RouteKey[];
  /** Its number, or of a deleted one the number it last had. */
  numberOf(key: RouteKey): number | undefined;
  /** The same array until a route of the service changes. */
  ofService(service: ServiceId): readonly RouteView[];
  /** The same one by one. */
  eachOf(service: ServiceId): Iterable<RouteView>;
  countOf(service: ServiceId): number;
  /** Routes of a service that name these prefixes, oldest first; without looking at the others. */
  withPrefixes(service: ServiceId, source: string | null, dest: string | null): readonly RouteView[];
  /** The number a next route of this service should propose. */
  nextNumber(service: ServiceId): number;
  readonly size: number;
}
