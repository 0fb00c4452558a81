import { isDeepStrictEqual } from 'node:util';
import { EventEmitter } from 'eventemitter3';
import type { StoredEvent } from '../events/envelope.ts';
import type { Log } from '../events/log/contract.ts';
import { outlineOf } from '../events/log/outline.ts';
import { atOnce, calling, nextSlice, type Work } from '../src/scheduling/slices.ts';
import type { PeerId, Position, RouteKey, ServiceId } from '../src/vocabulary/brand.ts';
import type { Clock } from '../src/vocabulary/clock.ts';
import { accessPolicy, dependsOnRoutes } from './access/policy.ts';
import type { DesiredName, DesiredServices, HostRoutes } from './desired/contract.ts';
import { DESIRED_NAMES, deriveServices } from './desired/derive.ts';
import { areOutdated } from './desired/guarded-networks.ts';
import { type KernelNumbers, NO_NUMBERS } from './desired/numbers.ts';
import { namedExits } from './desired/relevant.ts';
import { RouteIndex } from './desired/route-index.ts';
import { Fold, type Touched, VIEW_NAMES, type ViewName } from './fold.ts';
import { TRUSTS_ALL, type Trusts } from './folds/license.ts';
import { compareMoments, type StateDifference } from './history/difference.ts';
import { contestedFields, explainConflict, type FieldOutcome } from './history/explain.ts';
import { type EventSource, type Moment, pagesAfter } from './history/past.ts';
import { foldAll, type ProjectionName, type Replayed, replay, settled } from './history/replay.ts';
import { exceptsSites } from './sites/matches.ts';
import { type HeldPath, withDirectPaths } from './sites/with-direct-paths.ts';
import { loadSnapshot, storeSnapshot, storeSnapshotInTurns } from './snapshots/snapshot.ts';
import { createWaypoints, type WaypointLog, type Waypoints } from './snapshots/waypoints.ts';
import type { Views } from './views.ts';

export interface ProjectionsOptions {
  /** Whose desired state is derived. */
  readonly localPeer: PeerId;
  /** Least events between snapshots. Bounds the tail that a start has to fold; 10,000 events fold in about 50 ms. */
  readonly snapshotEvery?: number;
}

export interface NumberStore {
  load(): KernelNumbers;
  /** Must not throw. */
  save(numbers: KernelNumbers): void;
}

export interface ProjectionsDeps {
  readonly log: WaypointLog & Pick<Log, 'subscribe' | 'snapshots'>;
  /** With `now`, access rules end at their expiry, without an event. */
  readonly clock: Pick<Clock, 'after'> & Partial<Pick<Clock, 'now'>>;
  /** Which licenses may be in force on this host; default: all. */
  readonly trusts?: Trusts;
  /** Without it, the kernel's numbers are held only in memory. */
  readonly numbers?: NumberStore;
  /** Told of a snapshot that could not be used or written; the log can always be folded instead. */
  readonly onSnapshotProblem?: (reason: string) => void;
}

/** Result of folding the log anew and comparing. */
export interface Verification {
  readonly matches: boolean;
  readonly position: Position;
  readonly events: number;
  readonly live_digest: string;
  readonly replayed_digest: string;
  /** Views that differ. */
  readonly differing: readonly ViewName[];
}

/** The read side of one agent, kept current by the log. */
export interface Projections {
  /** Folds snapshot and tail, then follows the log synchronously: a write is visible to the next read. */
  start(): void;
  /** Stops following and leaves a snapshot for the next start. */
  stop(): void;
  readonly views: Views;
  /** The views with this host's direct paths, from which its desired state follows. */
  readonly hostViews: Views;
  setDirectPaths(paths: readonly HeldPath[]): void;
  readonly localPeer: PeerId;
  readonly caughtUp: boolean;
  /** Position of the last event folded. */
  readonly position: Position;
  /** One part of this host's desired state, without routes; the same object until its services or the members change. */
  desired<N extends DesiredName>(name: N): DesiredServices[N];
  /** The routes of those services, as of the last step. Run one at a time. */
  desiredRoutes(): Work<HostRoutes>;
  /** SHA-256 of the views, or of one: the same on every peer that holds the same config events. */
  digest(view?: ViewName): string;
  /** To be called when `trusts` may answer otherwise than before. */
  reconsiderLicenses(): void;
  /** `changed(name)`, in the tick of the append, after every fold is done. */
  readonly bus: EventEmitter<{ changed: [name: ProjectionName] }>;
  /** What became of an event's write, field by field. */
  explainConflict(event: StoredEvent): readonly FieldOutcome[];
  /** Of that, only what lost to another host, a concurrent delete or a fork. */
  contestedFields(event: StoredEvent): readonly FieldOutcome[];
  /** The log with its waypoints, for `foldAt`. */
  readonly history: EventSource;
  replay(options?: { readonly until?: Moment; readonly projection?: ProjectionName }): Promise<Replayed>;
  /** What differs between two moments, with the event that made each difference. */
  compare(moments: Parameters<typeof compareMoments>[2], signal?: AbortSignal): Promise<StateDifference>;
  /** Folds the log from zero and compares with what is live. */
  verify(signal?: AbortSignal): Promise<Verification>;
  /** Folds the log from zero and puts the result in the place of what is live. */
  rebuild(): Promise<Verification>;
}

/** Timers do not follow a step of the wall clock, so an expiry is checked at least this often. */
const EXPIRY_CHECK_MS = 10_000;

/** Creates the projections of a log; nothing is read before `start()`. */
export function createProjections(options: ProjectionsOptions, deps: ProjectionsDeps): Projections {
  return new Runner(options, deps);
}

class Runner implements Projections {
  readonly bus = new EventEmitter<{ changed: [name: ProjectionName] }>();
  readonly views: Views;
  readonly hostViews: Views;
  readonly history: Waypoints;
  readonly #local: PeerId;
  readonly #every: number;
  readonly #deps: ProjectionsDeps;
  readonly #trusts: Trusts;
  #fold: Fold;
  #routes: RouteIndex | undefined;
  #position = 0 as Position;
  #caughtUp = false;
  #unsubscribe: (() => void) | undefined;
  #sinceSnapshot = 0;
  #routesAtSnapshot = 0;
  #cancelSnapshot: (() => void) | undefined;
  #cancelExpiry: (() => void) | undefined;
  #storing = false;
  #desired: DesiredServices | undefined;
  /** The last `#desired`, also while that is outdated. */
  #derived: DesiredServices | undefined;
  #numbers = NO_NUMBERS;
  readonly #digests = new Map<ProjectionName, string>();
  /** Services this host is an end of, as of the last event: a change of any other leaves its desired state alone. */
  #ours = new Set<ServiceId>();
  #membership = '';
  #directPaths: readonly HeldPath[] = [];

  constructor(options: ProjectionsOptions, deps: ProjectionsDeps) {
    this.#local = options.localPeer;
    this.#every = options.snapshotEvery ?? 10_000;
    this.#deps = deps;
    this.#trusts = deps.trusts ?? TRUSTS_ALL;
    this.#fold = new Fold(undefined, this.#trusts);
    this.history = createWaypoints({
      log: deps.log,
      clock: deps.clock,
      trusts: this.#trusts,
      isRunning: () => this.#caughtUp,
      onProblem: (reason) => this.#problem(reason),
    });
    const fold = (): Fold => this.#fold;
    // Delegates, so that what holds the views keeps seeing the current fold after a rebuild.
    this.views = {
      cluster: () => fold().cluster(),
      admission: () => fold().admission(),
      roles: () => fold().roles(),
      sites: () => fold().sites(),
      accessRules: () => fold().accessRules(),
      accessNumbers: () => fold().accessNumbers(),
      license: () => fold().license(),
      untrustedLicense: () => fold().untrustedLicense(),
      connections: () => fold().connections(),
      get stored() {
        return fold().stored;
      },
      peers: collection(() => fold().peers),
      services: collection(() => fold().services),
      credentials: collection(() => fold().credentialsAt(options.localPeer)),
      routes: {
        get: (key) => fold().routes.get(key),
        byNumber: (service, number) => fold().routes.byNumber(service, number),
        meaningsOf: (service, number) => fold().routes.meaningsOf(service, number),
        numberOf: (key) => fold().routes.numberOf(key),
        ofService: (service) => fold().routes.ofService(service),
        eachOf: (service) => fold().routes.eachOf(service),
        countOf: (service) => fold().routes.countOf(service),
        withPrefixes: (service, source, dest) => fold().routes.withPrefixes(service, source, dest),
        nextNumber: (service) => fold().routes.nextNumber(service),
        get size() {
          return fold().routes.size;
        },
      },
    };
    this.hostViews = withDirectPaths(this.views, this.#local, () => this.#directPaths);
  }

  setDirectPaths(paths: readonly HeldPath[]): void {
    if (isDeepStrictEqual(paths, this.#directPaths)) return;
    this.#directPaths = paths;
    this.#desired = undefined;
    this.#routes?.servicesChanged();
    this.#routes?.routesChanged(this.#keysOfDirectPaths());
    for (const name of DESIRED_NAMES) this.bus.emit('changed', name);
  }

  #keysOfDirectPaths(): ReadonlySet<RouteKey> {
    const direct = this.hostViews.services.list().filter(({ counts_for }) => counts_for);
    return new Set(direct.flatMap(({ id }) => this.hostViews.routes.ofService(id).map(({ key }) => key)));
  }

  get localPeer(): PeerId {
    return this.#local;
  }

  get caughtUp(): boolean {
    return this.#caughtUp;
  }

  get position(): Position {
    return this.#position;
  }

  start(): void {
    if (this.#unsubscribe) return;
    const { log } = this.#deps;
    this.#numbers = this.#deps.numbers?.load() ?? this.#numbers;
    const snapshot = loadSnapshot(log.snapshots, log.head, (reason) => this.#problem(reason), this.#trusts);
    this.#fold = snapshot?.fold ?? new Fold(undefined, this.#trusts);
    this.#position = snapshot?.position ?? (0 as Position);
    for (const page of pagesAfter(log, this.#position)) {
      this.#fold.foresee(page);
      for (const event of page) if (this.#fold.apply(event)) this.#sinceSnapshot += 1;
      this.#position = page.at(-1)?.position ?? this.#position;
    }
    this.#position = log.head;
    this.#settle();
    this.#unsubscribe = log.subscribe(
      (events) => this.#follow(events),
      (events) => this.#foldingAhead(events),
    );
    this.#adopt();
    this.#caughtUp = true;
    this.history.keepUp();
    if (this.#sinceSnapshot >= this.#every) this.#scheduleSnapshot();
  }

  stop(): void {
    if (!this.#unsubscribe) return;
    // Waiting commands decide on the views.
    this.#deps.log.writes.finishAll();
    this.#unsubscribe();
    this.#unsubscribe = undefined;
    this.#cancelExpiry?.();
    this.#cancelSnapshot?.();
    this.#cancelSnapshot = undefined;
    if (this.#sinceSnapshot > 0 || this.#storing) this.#storeSnapshot();
    this.#caughtUp = false;
  }

  desired<N extends DesiredName>(name: N): DesiredServices[N] {
    this.#desired ??= this.#derive();
    return this.#desired[name];
  }

  #derive(): DesiredServices {
    const { numbers, ...desired } = deriveServices(this.hostViews, this.#local, this.#numbers);
    if (numbers !== this.#numbers) this.#deps.numbers?.save(numbers);
    this.#numbers = numbers;
    // A reconciler looks at every tunnel's device and routes again when it gets another object.
    const { iptun } = this.#derived ?? desired;
    this.#derived = isDeepStrictEqual(iptun, desired.iptun) ? { ...desired, iptun } : desired;
    return this.#derived;
  }

  *desiredRoutes(): Work<HostRoutes> {
    for (;;) {
      // Made at the first question, because an offline reader never asks. A rebuild may replace it between two steps.
      this.#routes ??= new RouteIndex(this.hostViews, this.#local);
      const index = this.#routes;
      const routes = yield* index.catchUp();
      if (index === this.#routes) return routes;
    }
  }

  digest(view?: ViewName): string {
    return view === undefined ? this.#fold.digest() : this.#memoised(view, () => this.#fold.digest(view));
  }

  explainConflict(event: StoredEvent): readonly FieldOutcome[] {
    return explainConflict(this.#fold, event);
  }

  contestedFields(event: StoredEvent): readonly FieldOutcome[] {
    return contestedFields(this.#fold, event);
  }

  replay(options: { readonly until?: Moment; readonly projection?: ProjectionName } = {}): Promise<Replayed> {
    return replay(this.history, this.#local, options.until, options.projection);
  }

  compare(moments: Parameters<Projections['compare']>[0], signal?: AbortSignal): Promise<StateDifference> {
    return compareMoments({ ...this.history, signal }, this.#local, moments);
  }

  verify(signal?: AbortSignal): Promise<Verification> {
    return foldAll({ ...this.history, signal }, (fold, position, events) =>
      this.#compare(fold, position, events),
    );
  }

  async rebuild(): Promise<Verification> {
    const adopt = (fold: Fold, position: Position, events: number): Verification => {
      const result = this.#compare(fold, position, events);
      this.#fold = fold;
      this.#adopt();
      this.history.clear();
      if (!result.matches)
        for (const name of [...VIEW_NAMES, ...DESIRED_NAMES]) this.bus.emit('changed', name);
      return result;
    };
    const verification = await foldAll(this.#deps.log, adopt, this.#trusts);
    while (this.#storing) await nextSlice();
    await this.#deps.log.writes.run(calling(() => (this.#storing ? undefined : this.#storeInTurns())));
    return verification;
  }

  reconsiderLicenses(): void {
    this.#deps.log.writes.finishCurrent();
    this.#fold.reconsiderLicenses();
    this.#announce();
  }

  /** Everything derived is made anew from the fold as it is now. */
  #adopt(): void {
    atOnce(this.#fold.digesting());
    this.#endRules();
    this.#fold.takeTouched();
    this.#forgetAll();
    this.#ours = this.#findOurs();
    this.#membership = this.#fingerprint();
  }

  /** Takes out what a fork or a limit excludes: the log is folded from its first event, within this tick. True when it had to be. */
  #settle(): boolean {
    const { log } = this.#deps;
    const before = this.#fold;
    this.#fold = settled(before, () => pagesAfter(log, 0 as Position, this.#position));
    return this.#fold !== before;
  }

  #compare(fold: Fold, position: Position, events: number): Verification {
    const differing = VIEW_NAMES.filter((name) => fold.digest(name) !== this.#fold.digest(name));
    return {
      matches: differing.length === 0,
      position,
      events,
      live_digest: this.#fold.digest(),
      replayed_digest: fold.digest(),
      differing,
    };
  }

  *#foldingAhead(events: readonly StoredEvent[]): Work {
    const folded = yield* this.#fold.foldingAhead(events);
    this.#sinceSnapshot += folded;
  }

  #follow(events: readonly StoredEvent[]): void {
    const unfolded = this.#fold.reveal() ? outlineOf(events) : events;
    this.#fold.foresee(unfolded);
    for (const event of unfolded) {
      if (this.#fold.apply(event)) this.#sinceSnapshot += 1;
      this.#position = event.position;
    }
    // Unhashed routes must not pile up for the next question about the digest.
    if (events.some(({ stream }) => stream === 'config')) atOnce(this.#fold.digesting());
    this.history.keepUp();
    if (this.#settle()) {
      this.#adopt();
      this.#scheduleSnapshot();
      for (const name of [...VIEW_NAMES, ...DESIRED_NAMES]) this.bus.emit('changed', name);
      return;
    }
    // A large state is stored more rarely, so that the cost per event stays the same.
    if (this.#sinceSnapshot >= Math.max(this.#every, this.#routesAtSnapshot)) this.#scheduleSnapshot();
    this.#announce();
  }

  #endRules(): void {
    const { clock, log } = this.#deps;
    this.#cancelExpiry?.();
    const expiring = this.#fold.access.expiring();
    const now = expiring.length > 0 ? clock.now?.() : undefined;
    if (now === undefined) return;
    this.#fold.endRules(now);
    const waits = expiring.map(({ expires_at = '' }) => Date.parse(expires_at) - now).filter((ms) => ms > 0);
    this.#cancelExpiry = clock.after(Math.min(EXPIRY_CHECK_MS, ...waits), () =>
      log.writes.whenFree(() => this.#unsubscribe && this.#announce()),
    );
  }

  /** Forgets what followed from what was touched, and says so. */
  #announce(): void {
    this.#endRules();
    const touched = this.#fold.takeTouched();
    if (touched.views.size === 0) return;
    const stale = this.#staleDesired(touched);
    for (const name of touched.views) this.#digests.delete(name);
    for (const name of touched.views) this.bus.emit('changed', name);
    for (const name of stale) this.bus.emit('changed', name);
  }

  /** Which parts of the desired state may be others now; also brings `#ours` and `#membership` up to date. */
  #staleDesired(touched: Touched): ReadonlySet<DesiredName> {
    const stale = new Set<DesiredName>();
    const all = (): void => {
      for (const name of DESIRED_NAMES) stale.add(name);
    };
    let services = false;
    if (touched.views.has('peers')) {
      const membership = this.#fingerprint();
      if (membership !== this.#membership) {
        all();
        services = true;
      }
      this.#membership = membership;
    }
    for (const id of touched.services) {
      const isOurs = this.#isOurs(id);
      if (isOurs || this.#ours.has(id)) {
        all();
        services = true;
      }
      if (isOurs) this.#ours.add(id);
      else this.#ours.delete(id);
    }
    for (const id of touched.routesOf) {
      if (!this.#ours.has(id)) continue;
      stale.add(this.views.services.get(id)?.source_peer_id === this.#local ? 'firewall' : 'tproxy');
    }
    const guarded = !services && touched.routes.size > 0 && this.#desired?.firewall.guarded_networks;
    if (guarded && areOutdated(guarded, this.hostViews, this.#local)) {
      stale.add('firewall');
      this.#desired = undefined;
    }
    // A route between two branches is an exception to the rule that keeps them apart.
    if (!services && touched.routes.size > 0 && this.#hasOtherExceptions()) {
      stale.add('firewall');
      this.#desired = undefined;
    }
    if (services) {
      this.#desired = undefined;
      this.#routes?.servicesChanged();
    }
    // `routesOf` lacks the service of a route that got `include_local`, or that a malformed history moved away.
    if (touched.routes.size > 0)
      for (const name of this.#routes?.routesChanged(touched.routes) ?? []) stale.add(name);
    return stale;
  }

  #hasOtherExceptions(): boolean {
    const held = this.#desired?.firewall.access;
    if (held === undefined || !dependsOnRoutes(this.#fold.sites())) return false;
    return !isDeepStrictEqual(held.rules, accessPolicy(this.#fold, 'with log-only').rules);
  }

  /** A service with `keep_source` between two other hosts may bring this host further clients, through a hub. */
  #isOurs(id: ServiceId): boolean {
    const service = this.#fold.services.get(id);
    if (service?.keep_source) return true;
    return service !== undefined && [service.source_peer_id, ...namedExits(service)].includes(this.#local);
  }

  #findOurs(): Set<ServiceId> {
    return new Set(
      this.#fold.services
        .list()
        .filter((service) => this.#isOurs(service.id))
        .map((service) => service.id),
    );
  }

  #fingerprint(): string {
    const peers = this.#fold.peers
      .list()
      .map((one) => [
        one.id,
        one.membership,
        one.role,
        one.client_networks,
        one.site_id,
        one.is_active_gateway,
        one.id === this.#local && one.forward_rules,
        one.site_id && exceptsSites(one.agent_version),
      ]);
    const rules = this.#fold.accessRules().map(({ key }) => key);
    const { all, layout, blocked, hasTable } = this.#fold.sites();
    const named = all.flatMap(({ id, groups, counts_as, mapped_networks }) =>
      groups || counts_as || mapped_networks ? [id, groups, counts_as, mapped_networks] : [],
    );
    return JSON.stringify([peers, layout, blocked, hasTable, rules, named]);
  }

  #memoised(name: ProjectionName, make: () => string): string {
    const known = this.#digests.get(name);
    if (known !== undefined) return known;
    const made = make();
    this.#digests.set(name, made);
    return made;
  }

  #forgetAll(): void {
    this.#routes = undefined;
    this.#desired = undefined;
    this.#digests.clear();
  }

  /** Outside the append's tick: an answer does not wait for it. */
  #scheduleSnapshot(): void {
    this.#cancelSnapshot ??= this.#deps.clock.after(0, () => {
      this.#cancelSnapshot = undefined;
      this.#deps.log.writes.whenFree(() => {
        if (this.#unsubscribe && !this.#storing) void this.#storeInTurns();
      });
    });
  }

  /** While the agent works: 100,000 routes at once would keep the event loop for half a second. */
  async #storeInTurns(): Promise<void> {
    const fold = this.#fold;
    this.#sinceSnapshot = 0;
    this.#routesAtSnapshot = fold.routes.size;
    this.#storing = true;
    try {
      const isWanted = (): boolean => this.#unsubscribe !== undefined && this.#fold === fold;
      await storeSnapshotInTurns(this.#deps.log, fold, this.#position, isWanted);
    } catch (error) {
      this.#refused(error);
    } finally {
      this.#storing = false;
    }
  }

  #storeSnapshot(): void {
    this.#sinceSnapshot = 0;
    try {
      storeSnapshot(this.#deps.log.snapshots, this.#fold, this.#position);
    } catch (error) {
      this.#refused(error);
    }
  }

  #refused(error: unknown): void {
    this.#problem(`could not write a snapshot: ${error instanceof Error ? error.message : String(error)}`);
  }

  #problem(reason: string): void {
    this.#deps.onSnapshotProblem?.(reason);
  }
}

/** A collection that asks for its target each time. */
const collection = <K, V>(
  target: () => { get(id: K): V | undefined; list(): readonly V[]; readonly size: number },
) => ({
  get: (id: K): V | undefined => target().get(id),
  list: (): readonly V[] => target().list(),
  get size(): number {
    return target().size;
  },
});
