import { CATALOGUE } from '../events/catalogue.ts';
import type { AnyEvent, StoredEvent } from '../events/envelope.ts';
import { readable } from '../events/gate/readable.ts';
import type { Forks } from '../events/log/contract.ts';
import { isAboutRoutes } from '../events/log/outline.ts';
import { type Claim, claimOf } from '../events/roles/claims.ts';
import { cutOf, isPastEnd, meaningOf, type Signed, wasLimited } from '../events/roles/standing.ts';
import { SHARED_SCHEMAS } from '../events/shared-settings.ts';
import { atOnce, type Work } from '../src/scheduling/slices.ts';
import type { ClientId, PeerId, RouteKey, ServiceId } from '../src/vocabulary/brand.ts';
import { type AddedRouteSettings, setsRoutes } from '../src/vocabulary/route-settings.ts';
import { memoLast } from './desired/memo.ts';
import { sha256 } from './digest.ts';
import { AccessRules } from './folds/access-rules.ts';
import { Admission } from './folds/admission.ts';
import { Cluster } from './folds/cluster.ts';
import { Credentials } from './folds/credentials.ts';
import { FrozenRoutes } from './folds/frozen-routes.ts';
import { Licenses, TRUSTS_ALL, type Trusts } from './folds/license.ts';
import { Peers } from './folds/peers.ts';
import { type Refusals, Roles } from './folds/roles.ts';
import { type RouteReader, Routes } from './folds/routes.ts';
import { SequenceSet } from './folds/sequences.ts';
import { Services } from './folds/services.ts';
import { SiteCredentials } from './folds/site-credentials.ts';
import { Sites } from './folds/sites.ts';
import type { Stamp } from './folds/stamp.ts';
import { VIEW_NAMES, type ViewName } from './projection-names.ts';
import { NO_CONNECTIONS } from './sites/connections.ts';
import { sitesView, sitesWith } from './sites/view.ts';
import { withConnections } from './sites/with-connections.ts';
import { linesOf, type StampDump, StampReader, StampWriter } from './snapshots/snapshot-codec.ts';
import type { Connections, PeerView, RolesView, SitesView, StoredServices, Views } from './views.ts';

export { VIEW_NAMES, type ViewName };

/** What a run of events touched, so that only what depends on it is derived again. */
export interface Touched {
  readonly views: Set<ViewName>;
  /** Services whose own settings were written, and services one of whose routes was. */
  readonly services: Set<ServiceId>;
  readonly routesOf: Set<ServiceId>;
  readonly routes: Set<RouteKey>;
}

/** Raise when the meaning of the fold changes; snapshots of another meaning are then not used. */
const REVISION = 18;
/**
 * Version of the fold as it stands in snapshots: its revision and the events and settings it understands, because an event
 * of a newer version is passed over until an upgrade, and has to be folded then.
 */
export const FOLD_VERSION: number = Number.parseInt(
  sha256(
    JSON.stringify([
      REVISION,
      Object.entries(CATALOGUE).map(([type, row]) => [type, row.version]),
      SHARED_SCHEMAS,
    ]),
  ).slice(0, 7),
  16,
);

/** The first line of a snapshot. Each further line holds some routes. */
interface Dump {
  readonly claims: readonly Claim[];
  readonly refusals: readonly (readonly [PeerId, Refusals])[];
  readonly skipped: readonly (readonly [PeerId, number])[];
  readonly stamps: StampDump;
  readonly seen: readonly [PeerId, readonly number[]][];
  readonly peers: readonly unknown[];
  readonly services: readonly unknown[];
  readonly credentials: readonly unknown[];
  readonly sites: readonly unknown[];
  readonly siteRecords: unknown;
  readonly access: unknown;
  readonly license: unknown;
  readonly cluster: unknown;
  readonly admission: unknown;
}

/**
 * The whole read side as one fold: commutative, associative and idempotent over `config` events, so every peer that holds the
 * same events holds the same views. Fields are last-writer-wins registers by (hlc, origin, event id); tombstones win over
 * whatever is concurrent or later; a duplicate is known by its (origin, seq). Local events and types not known here change
 * nothing.
 *
 * An origin that signed two histories ends where they part (`peer.forked`, the lowest number of any), whichever of them a host
 * holds. A former member ends at its pin. Of a limited member only the types count that the catalogue allows it. An event that was
 * folded before a fork, a pin or a limit was known cannot be taken out again: the fold is then `outdated`, and whoever has the
 * events folds them anew with the `claims` known from the first (`settled` in replay.ts).
 */
export class Fold implements Views {
  readonly peers: Peers;
  readonly #services = new Services();
  readonly stored: { readonly services: Services; readonly routes: RouteReader } & StoredServices;
  readonly services: Views['services'];
  readonly routes: Views['routes'];
  readonly connections: Views['connections'];
  /** As of the last `takeTouched`. */
  #announced: Connections = NO_CONNECTIONS;
  readonly siteRecords = new Sites();
  readonly access = new AccessRules();
  readonly #routes: Routes;
  #frozen: FrozenRoutes | undefined;
  readonly credentials: Views['credentials'];
  readonly #credentials = new Credentials();
  readonly #sites = new SiteCredentials(this.#credentials, (peer) => this.#roles.standing.terms.has(peer));
  readonly #licenses: Licenses;
  readonly #cluster = new Cluster();
  readonly #admission = new Admission();
  readonly #seen = new Map<PeerId, SequenceSet>();
  readonly #roles: Roles;
  #rolesView: RolesView | undefined;
  /** The last number of each origin that was left out past its fork or its pin. */
  readonly #skipped = new Map<PeerId, number>();
  /** Of the last event. */
  #origin = '' as PeerId;
  #outdated = false;
  /** Nothing is noted before somebody has asked once: a replay folds a million events for their result alone. */
  #touched: Touched | undefined;

  readonly trusts: Trusts;

  constructor(claims: readonly Claim[] = [], trusts: Trusts = TRUSTS_ALL) {
    this.#roles = new Roles(claims);
    this.trusts = trusts;
    this.#licenses = new Licenses(trusts);
    this.#routes = new Routes((service) => this.services.get(service) !== undefined);
    this.credentials = this.#sites.at(undefined);
    this.peers = new Peers(() => ({
      cluster: this.#cluster.id,
      maxNodes: this.#licenses.inForce()?.max_nodes ?? Number.POSITIVE_INFINITY,
      forkOf: (peer) => this.#roles.standing.forks.get(peer),
      reachOf: (peer) => this.#roles.standing.terms.get(peer)?.reach,
      hasSite: (id) => this.siteRecords.has(id),
    }));
    const storedRoutes = (): RouteReader => this.#frozen ?? this.#routes;
    this.stored = {
      services: this.#services,
      get routes() {
        return storedRoutes();
      },
      records: () => this.#services.records(),
    };
    const { stored, sites, peers } = this;
    const joined = withConnections({ stored, sites, peers, hasTable: () => this.siteRecords.hasTable });
    this.services = joined.services;
    this.routes = joined.routes;
    this.connections = joined.connections;
  }

  cluster = (): ReturnType<Views['cluster']> => this.#cluster.view();
  admission = (): ReturnType<Views['admission']> => this.#admission.view();
  roles = (): RolesView => {
    this.#rolesView ??= {
      ...this.#roles.standing,
      refusals: this.#roles.refusals,
      lastSeqOf: (origin) => this.lastSeqOf(origin),
      ignores: (event) => this.#outcomeOf(event) !== 'counts',
      refuses: (event) => this.#outcomeOf(event) === 'refused',
    };
    return this.#rolesView;
  };
  /** Every event about a site renews the list of peers too. */
  readonly #sitesOf = memoLast((peers: readonly PeerView[]) =>
    sitesView(
      sitesWith(this.siteRecords.records(), peers),
      { layout: this.siteRecords.layout(), hasTable: this.siteRecords.hasTable },
      this.siteRecords.blocked(),
      {
        nameOf: (id) => this.siteRecords.history(id)?.registers.values.name,
        hasHad: (peer) => this.peers.history(peer)?.registers.stamps.site_id !== undefined,
      },
    ),
  );
  sites = (): SitesView => this.#sitesOf(this.peers.list());
  accessRules = (): ReturnType<Views['accessRules']> => this.access.list();
  accessNumbers = (): ReturnType<Views['accessNumbers']> => this.access;
  credentialsAt = (local: PeerId): Views['credentials'] => this.#sites.at(local);
  license = (): ReturnType<Views['license']> => this.#licenses.inForce();
  untrustedLicense = (): ReturnType<Views['untrustedLicense']> => this.#licenses.untrusted();

  /** Every fork that is known, with the number its origin's history ends before. */
  get forks(): Forks {
    this.#judge();
    return this.#roles.standing.forks;
  }

  get claims(): readonly Claim[] {
    return this.#roles.claims;
  }

  /** The sequence number of an origin's last folded event; 0 when there is none. */
  lastSeqOf(origin: PeerId): number {
    return this.#seen.get(origin)?.highest ?? 0;
  }

  /** Whether `apply` has been given this event or a later one of its origin. */
  hasMet({ origin, seq }: StoredEvent): boolean {
    return seq <= Math.max(this.lastSeqOf(origin), this.#skipped.get(origin) ?? 0);
  }

  /** Holds events that a later fork or role judges otherwise. */
  get outdated(): boolean {
    this.#judge();
    return this.#outdated;
  }

  /** Judges the claims of events that are about to be folded. One judgement reads all claims, so one for each would be quadratic. */
  foresee(events: readonly StoredEvent[]): void {
    const claims = events.flatMap((event) => (event.stream === 'config' && claimOf(event)) || []);
    if (claims.filter((claim) => this.#roles.add(claim)).length > 0) this.#judge();
  }

  /** Folds one event; false when it changed nothing (local, folded before, refused, or past the end of its origin's history). */
  apply(event: StoredEvent): boolean {
    if (event.stream !== 'config') return false;
    // Kept even from an origin that is cut or limited: a later claim may overturn that.
    const claim = claimOf(event);
    if (claim !== undefined && this.#roles.add(claim)) this.#judge();
    const { standing } = this.#roles;
    // Each event brings a copy of its own; of what is kept, all have the same.
    if (event.origin !== this.#origin) this.#origin = event.origin;
    const origin = this.#origin;
    if (event.seq >= cutOf(standing, origin)) {
      this.#skipped.set(origin, Math.max(event.seq, this.#skipped.get(origin) ?? 0));
      return false;
    }
    let seen = this.#seen.get(origin);
    if (seen === undefined) {
      seen = new SequenceSet();
      this.#seen.set(origin, seen);
    }
    if (!seen.add(event.seq)) return false;
    const stamp: Stamp = { hlc: event.hlc, origin, id: event.id };
    if (wasLimited(standing, event)) return this.#applyLimited(event, stamp);
    this.#dispatch(readable(event), stamp);
    return true;
  }

  /**
   * Folds and hashes the route events of a transaction, which readers do not see until `reveal`. Returns their number. No
   * other event may be folded and no encoding begun until then.
   */
  *foldingAhead(events: readonly StoredEvent[]): Work<number> {
    this.#frozen = new FrozenRoutes(this.#routes, this.digest('routes'));
    this.#routes.watcher = this.#frozen;
    let folded = 0;
    for (const event of events) {
      if (isAboutRoutes(event) && this.apply(event)) folded += 1;
      yield;
    }
    yield* this.digesting();
    return folded;
  }

  /** False when nothing was folded ahead. */
  reveal(): boolean {
    const wasAhead = this.#frozen !== undefined;
    this.#frozen = undefined;
    this.#routes.watcher = undefined;
    return wasAhead;
  }

  #judge(): void {
    const verdict = this.#roles.judge((origin) => this.lastSeqOf(origin));
    if (verdict === undefined) return;
    this.#rolesView = undefined;
    this.#outdated ||= verdict === 'outdated';
    this.peers.touch();
    this.#touched?.views.add('peers').add('credentials');
  }

  /** False if the event has no effect. */
  #applyLimited(event: StoredEvent, stamp: Stamp): boolean {
    const meaning = meaningOf(this.#roles.standing, event);
    if (meaning === 'fact') this.#dispatch(readable(event), stamp);
    else if (meaning === 'credential') {
      this.#sites.apply(readable(event), stamp);
      this.#touched?.views.add('credentials');
    }
    const outcome = this.#outcomeOf(event);
    if (outcome === 'refused') this.#roles.refuse(event);
    return outcome === 'counts';
  }

  #outcomeOf(event: Signed): 'counts' | 'ignored' | 'refused' {
    const { standing } = this.#roles;
    if (isPastEnd(standing, event)) return 'ignored';
    if (!wasLimited(standing, event)) return 'counts';
    const meaning = meaningOf(standing, event);
    if (meaning === 'joining') return 'ignored';
    if (meaning !== 'credential') return meaning === undefined ? 'refused' : 'counts';
    const owner = this.#sites.get(event.entity as ClientId, event.origin)?.made_by ?? event.origin;
    return owner === event.origin ? 'counts' : 'refused';
  }

  /**
   * By the kind of entity rather than of event: an event of a type not known here still counts in its entity's version, as it
   * does in the log, so that `If-Match` means the same on both.
   */
  #dispatch(event: AnyEvent, stamp: Stamp): void {
    const touched = this.#touched;
    const { entity } = event;
    if (entity.startsWith('rte_')) {
      const service = this.#routes.apply(event, stamp);
      const renumbered = this.#routes.takeRenumbered();
      if (touched !== undefined) {
        if (service) touched.routesOf.add(service);
        touched.routes.add(entity as RouteKey);
        for (const other of renumbered) touched.routes.add(other);
        touched.views.add('routes');
      }
    } else if (entity.startsWith('svc_')) {
      this.#services.apply(event, stamp);
      touched?.services.add(entity as ServiceId);
      touched?.views.add('services');
      // Routes appear and vanish with their service.
      if (event.type !== 'service.updated') touched?.views.add('routes');
    } else if (entity.startsWith('peer_')) {
      this.peers.apply(event, stamp);
      touched?.views.add('peers');
    } else if (entity.startsWith('rule_')) {
      this.access.apply(event, stamp);
      touched?.views.add('peers');
    } else if (entity.startsWith('cli_')) {
      this.#credentials.apply(event, stamp);
      touched?.views.add('credentials');
    }
    if (setsRoutes(event)) {
      const keys = event.data.routes as RouteKey[];
      this.#routes.set(keys, event.data as AddedRouteSettings, stamp);
      for (const key of keys) touched?.routes.add(key);
      touched?.views.add('routes');
    } else if (event.type === 'license.installed') {
      this.#licenses.apply(event.data.license, stamp.origin);
      this.#licenseMayDiffer();
    } else if (event.type.startsWith('cluster.')) {
      this.#cluster.apply(event, stamp);
      this.peers.touch();
      touched?.views.add('cluster');
      if (event.type === 'cluster.created') touched?.views.add('peers');
    } else if (event.type.startsWith('site.')) {
      this.siteRecords.apply(event, stamp);
      this.peers.touch();
      touched?.views.add('peers');
    } else {
      this.#admission.apply(event);
    }
  }

  /** Ends the access rules that have expired. A host that is cut off cannot wait for the event that records it. */
  endRules(now: number): void {
    if (this.access.endRules(now)) this.#touched?.views.add('peers');
  }

  /** This host trusts other issuers of licenses than before. */
  reconsiderLicenses(): void {
    this.#licenses.reconsider();
    this.#licenseMayDiffer();
  }

  #licenseMayDiffer(): void {
    this.peers.touch();
    this.#touched?.views.add('license');
    this.#touched?.views.add('peers');
  }

  /** What was touched since the last call; nothing at the first, from which on it is noted. */
  takeTouched(): Touched {
    const touched = this.#touched ?? nothingTouched();
    this.#touched = nothingTouched();
    const [was, is] = [this.#announced, this.connections()];
    this.#announced = is;
    for (const [id, one] of was === is ? [] : [...was.byId, ...is.byId]) {
      if (was.byId.get(id) === is.byId.get(id)) continue;
      touched.views.add('services').add('routes');
      touched.services.add(id);
      for (const { key } of one.routes) touched.routes.add(key);
    }
    return touched;
  }

  /** Does the long part of `digest` ahead of it. */
  digesting(): Work {
    return this.#routes.digesting();
  }

  /**
   * SHA-256 of one view, or of all; equal on every peer that has folded the same events. Peers of v1.4.0 compare it too, so it
   * covers only the fields that they know, and newer event types never write those fields.
   */
  digest(view?: ViewName): string {
    switch (view) {
      case undefined:
        return sha256(JSON.stringify(VIEW_NAMES.map((name) => [name, this.digest(name)])));
      case 'peers':
        return this.peers.digest();
      case 'services':
        return this.#services.digest();
      case 'routes':
        return this.#frozen?.digest ?? this.#routes.digest(this.#routedServices());
      case 'credentials':
        return this.#credentials.digest();
      case 'license':
        return this.#licenses.digest();
      case 'cluster':
        return this.#cluster.digest();
    }
  }

  #routedServices(): ReadonlySet<ServiceId> {
    return new Set([...this.#services.list().map(({ id }) => id), ...this.connections().byId.keys()]);
  }

  /** Everything, registers and tombstones included, as bytes for a snapshot. */
  encode(): Uint8Array {
    return Buffer.from([...this.encodeInTurns()].join(''));
  }

  /**
   * The same in lines of JSON that take a millisecond each. They tell how things stood when the first was asked
   * for, whatever is folded between them. One at a time: another call ends the one before.
   */
  *encodeInTurns(): Generator<string, undefined> {
    const stamps = new StampWriter();
    const parts = {
      claims: this.claims,
      skipped: [...this.#skipped],
      refusals: [...this.#roles.refusals],
      seen: [...this.#seen].map(([origin, set]) => [origin, set.ranges] as const),
      peers: this.peers.dump(stamps),
      services: this.#services.dump(stamps),
      credentials: this.#credentials.dump(stamps),
      sites: this.#sites.dump(stamps),
      siteRecords: this.siteRecords.dump(),
      access: this.access.dump(),
      license: this.#licenses.dump(),
      cluster: this.#cluster.dump(stamps),
      admission: this.#admission.dump(),
    };
    const routes = this.#routes.dumpInTurns();
    const first = routes.next();
    yield `${JSON.stringify({ ...parts, stamps: stamps.dump() })}\n`;
    for (let slice = first; slice.done !== true; slice = routes.next())
      yield `${JSON.stringify(slice.value)}\n`;
  }

  /** The inverse of `encode`. Throws when the bytes are not what it wrote. */
  static decode(state: Uint8Array, trusts?: Trusts): Fold {
    return atOnce(Fold.decoding(linesOf(state), trusts));
  }

  /** The first line alone gives a fold without routes. */
  static *decoding(lines: IterableIterator<string>, trusts: Trusts = TRUSTS_ALL): Work<Fold> {
    const dump = JSON.parse(lines.next().value) as Dump;
    const stamps = new StampReader(dump.stamps);
    const fold = new Fold(dump.claims, trusts);
    for (const [origin, refusals] of dump.refusals) fold.#roles.refusals.set(origin, refusals);
    for (const [origin, seq] of dump.skipped) fold.#skipped.set(origin, seq);
    for (const [origin, ranges] of dump.seen) fold.#seen.set(origin, new SequenceSet(ranges));
    fold.#services.load(dump.services, stamps);
    fold.peers.load(dump.peers, stamps);
    fold.#credentials.load(dump.credentials, stamps);
    fold.#sites.load(dump.sites, stamps);
    fold.siteRecords.load(dump.siteRecords);
    fold.access.load(dump.access);
    fold.#licenses.load(dump.license);
    fold.#admission.load(dump.admission);
    fold.#cluster.load(dump.cluster, stamps);
    for (const line of lines) {
      yield;
      fold.#routes.load(JSON.parse(line));
    }
    return fold;
  }
}

const nothingTouched = (): Touched => ({
  views: new Set(),
  services: new Set(),
  routesOf: new Set(),
  routes: new Set(),
});
