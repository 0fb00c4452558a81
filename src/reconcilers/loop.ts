import type { AnyNewEvent } from '../../events/envelope.ts';
import type { LineLogger } from '../engines/contract.ts';
import type { KernelNotice } from '../kernel/contract.ts';
import { createTimeShare } from '../scheduling/time-share.ts';
import type { Position, ServiceId } from '../vocabulary/brand.ts';
import type { Clock, Random } from '../vocabulary/clock.ts';
import type {
  Difference,
  DriftReport,
  Problem,
  ReconcilerName,
  ReconcilerStatus,
  ServiceReconcileStatus,
} from './contract.ts';
import { Culprits } from './culprits.ts';
import { Fights } from './fights.ts';
import { countOf, Journal, MOST_DIFFERENCES } from './journal.ts';
import type { Passable } from './pass.ts';

export interface LoopOptions {
  /** Milliseconds between passes that observe everything, when nothing else asks for one. */
  readonly resyncMs: number;
  /** While this holds, most of those passes rely on the kernel's notices. */
  readonly isIdle?: (() => boolean) | undefined;
  /** Report what differs, and apply nothing. Default false. */
  readonly observeOnly?: boolean;
}

export interface LoopDeps {
  readonly clock: Clock;
  readonly random: Pick<Random, 'fraction'>;
  readonly logger: LineLogger;
  /** Why nothing may be applied yet; undefined when it may. */
  readonly waitingFor: () => string | undefined;
  readonly position: () => Position;
  /** SHA-256 of what is desired now. */
  readonly digest: () => string;
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

type PassScope = 'change' | 'notice' | 'full';
const STRENGTH: Readonly<Record<PassScope, number>> = { change: 0, notice: 1, full: 2 };

/** An idle host observes everything in one resync of so many. Reading the tables back is its largest cost. */
const IDLE_RESYNCS = 10;
/** First retry after a failure; doubles up to the longest, each jittered by half so that hosts do not retry in step. */
const FIRST_RETRY_MS = 100;
const LONGEST_RETRY_MS = 60_000;
/** Attempts within one pass when another program committed between observing and applying. */
const STALE_ATTEMPTS = 10;
/** Foreign changes that turn out not to concern us (a routing daemon at work) may cost a fifth of the time at most. */
const IDLE_SHARE = 1 / 5;
/** Runs one reconciler: wakes, coalesces, retries, resyncs, and reports transitions. */
export class ReconcileLoop {
  readonly name: ReconcilerName;
  readonly #passable: Passable;
  readonly #options: LoopOptions;
  readonly #deps: LoopDeps;
  readonly #journal: Journal;
  #running = false;
  #stopped = true;
  /** What the next pass has to look at. */
  #scope: PassScope = 'full';
  #observedAt = Number.NEGATIVE_INFINITY;
  /** One pass or observation at a time. */
  #turn: Promise<unknown> = Promise.resolve();
  /** A pass waits for its turn. It serves every wake until it begins. */
  #queued = false;
  #timer: { readonly due: number; readonly cancel: () => void } | undefined;
  #dirty = true;
  #wakes = 0;
  #failures = 0;
  #state: ReconcilerStatus['state'] = 'pending';
  #lastRun: string | null = null;
  #lastError: string | null = null;
  #recordedFailure: string | null = null;
  #applied: { readonly digest: string; readonly position: Position } | undefined;
  /** The last pass ended with everything in place but the problems. */
  #settled = false;
  /** Of the last plan that was applied and had any. */
  #inputs: string | undefined;
  #problems: ReadonlyMap<ServiceId, string> = new Map();
  /** The time of the passes that found nothing to do. */
  readonly #idleShare = createTimeShare(IDLE_SHARE);
  readonly #culprits = new Culprits();
  readonly #fights = new Fights();
  /** Set from a foreign change whose repair a fight delays until the next pass. The rules may be missing in that time. */
  #postponed: string | undefined;
  /** What was last reported without being repaired. */
  #reported = '';
  readonly #awaited = new Set<{ readonly position: Position; readonly resolve: () => void }>();

  constructor(passable: Passable, options: LoopOptions, deps: LoopDeps) {
    this.name = passable.name;
    this.#passable = passable;
    this.#options = options;
    this.#deps = deps;
    this.#journal = new Journal(passable.name, deps);
  }

  /** A pass is under way, and has not come to its record yet. */
  get mayRecord(): boolean {
    return this.#running;
  }

  start(): void {
    if (!this.#stopped) return;
    this.#stopped = false;
    this.wake(0);
  }

  /** Ends timers and waits for a pass under way. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    await this.#turn.catch(() => undefined);
  }

  /** What is desired may have changed: a pass within `afterMs`, together with whatever else wakes until then. */
  wake(afterMs: number): void {
    this.#dirty = true;
    this.#wakes += 1;
    this.#schedule(afterMs, 'change');
  }

  /** Another program changed a subsystem that this reconciler watches. */
  wakeForForeignChange(notice: KernelNotice, afterMs: number): void {
    this.#culprits.note(notice);
    const now = this.#deps.clock.monotonic();
    const delay = this.#fights.delayMs(now);
    if (delay > 0 && this.#postponed === undefined && !this.#stopped) {
      this.#postponed = this.#condition() ?? undefined;
      if (!this.#running) this.#recordPostponed();
    }
    this.#schedule(
      Math.max(afterMs, delay, this.#idleShare.restUntil() - now),
      notice.overrun ? 'full' : 'notice',
    );
  }

  /** A pass over everything now, whatever the retry timer says; resolves when it ran. */
  passNow(): Promise<void> {
    this.#scope = 'full';
    return this.#inTurn(() => this.#pass());
  }

  /** Resolves once a pass has applied the log up to its present end. */
  applied(): Promise<void> {
    this.wake(0);
    return new Promise((resolve) => this.#awaited.add({ position: this.#deps.position(), resolve }));
  }

  /** What differs from the wanted state. It repairs nothing, unless the facts of the host have changed since the last pass. */
  async drift(): Promise<DriftReport> {
    const look = () => this.#inTurn(() => this.#passable.prepare(() => undefined));
    const first = await look();
    // A fact of the host can change without a notice, as when the guard's last record of IPv6 expires. That is no drift.
    const isOutdated = this.#inputs !== undefined && (first.inputs ?? this.#inputs) !== this.#inputs;
    const { differences } = isOutdated ? await this.passNow().then(look) : first;
    const fought = this.#fights.item(this.#deps.clock.monotonic()) !== undefined;
    return {
      reconciler: this.name,
      differences: differences.map(({ moves: _, isNew: _isNew, count: _count, ...shown }) => shown),
      repair_at: fought ? this.#nextRun() : null,
    };
  }

  async cleanup(scope: 'shutdown' | 'all'): Promise<void> {
    if (this.#options.observeOnly === true && scope === 'shutdown') return;
    return this.#inTurn(() => this.#passable.cleanup(scope));
  }

  get isBusy(): boolean {
    return this.#dirty || this.#running;
  }

  status(): ReconcilerStatus {
    return {
      name: this.name,
      state: this.#state,
      last_run_at: this.#lastRun,
      last_error: this.#lastError,
      next_run_at: this.#nextRun(),
      applied_digest: this.#applied?.digest ?? null,
      applied_position: this.#applied?.position ?? null,
      consecutive_failures: this.#failures,
      condition: this.#condition(),
    };
  }

  #nextRun(): string | null {
    const { clock } = this.#deps;
    return this.#timer
      ? new Date(clock.now() + Math.max(0, this.#timer.due - clock.monotonic())).toISOString()
      : null;
  }

  serviceStatus(service: ServiceId): ServiceReconcileStatus {
    const own = this.#passable.serviceStatus(service);
    if (own) return own;
    const problem = this.#problems.get(service);
    if (problem !== undefined) return { state: 'failed', reason: problem };
    if (this.#state === 'failed' && this.#problems.size === 0)
      return { state: 'failed', reason: this.#lastError };
    if (this.#postponed !== undefined) return { state: 'failed', reason: this.#postponed };
    if (this.isBusy || this.#state === 'pending')
      return { state: 'pending', reason: this.#deps.waitingFor() ?? this.#condition() };
    return { state: 'applied', reason: null };
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work);
    this.#turn = result.catch(() => undefined);
    return result;
  }

  #schedule(afterMs: number, scope: PassScope): void {
    if (this.#stopped) return;
    if (STRENGTH[scope] > STRENGTH[this.#scope]) this.#scope = scope;
    this.#arm(afterMs);
  }

  #arm(afterMs: number): void {
    if (afterMs <= 0) {
      this.#timer?.cancel();
      this.#timer = undefined;
      if (this.#queued) return;
      this.#queued = true;
      // The tick's other changes join in; a timer would cost a millisecond.
      void this.#inTurn(() => {
        this.#queued = false;
        return this.#pass();
      });
      return;
    }
    const due = this.#deps.clock.monotonic() + afterMs;
    if (this.#timer) {
      if (this.#timer.due <= due) return;
      this.#timer.cancel();
    }
    this.#timer = { due, cancel: this.#deps.clock.after(afterMs, () => this.#arm(0)) };
  }

  /** Never rejects: a failure is a state and a retry. */
  async #pass(): Promise<void> {
    if (this.#stopped) return;
    if (this.#deps.waitingFor() !== undefined) {
      this.#arm(this.#options.resyncMs);
      return;
    }
    this.#running = true;
    this.#postponed = undefined;
    this.#lastRun = new Date(this.#deps.clock.now()).toISOString();
    this.#culprits.beginPass();
    const started = this.#deps.clock.monotonic();
    try {
      const changes = await this.#attempt();
      if (changes === 0) this.#idleShare.spend(started, this.#deps.clock.monotonic() - started);
      else this.#idleShare.reset();
    } catch (error) {
      this.#fail(error instanceof Error ? error.message : String(error), error);
    } finally {
      this.#running = false;
      this.#recordPostponed();
    }
  }

  #recordPostponed(): void {
    if (this.#postponed === undefined) return;
    const { clock, position } = this.#deps;
    this.#recordedFailure = this.#postponed;
    const retryMs = this.#fights.delayMs(clock.monotonic());
    this.#journal.failed(this.#postponed, position(), { retryMs, failures: this.#failures });
  }

  /** Observes and applies; answers how many differences there were. */
  async #attempt(): Promise<number> {
    const { clock } = this.#deps;
    const { resyncMs, isIdle } = this.#options;
    const isDue = clock.monotonic() - this.#observedAt >= resyncMs * (isIdle?.() ? IDLE_RESYNCS : 1);
    let scope: PassScope = isDue ? 'full' : this.#scope;
    this.#scope = 'change';
    let hasLookedAgain = false;
    for (let attempt = 1; ; attempt += 1) {
      const wakes = this.#wakes;
      let digest = '';
      let position = this.#deps.position();
      const prepared = await this.#passable.prepare(() => {
        this.#dirty = false;
        digest = this.#deps.digest();
        position = this.#deps.position();
      }, scope);
      if (scope === 'full') this.#observedAt = clock.monotonic();
      const { differences, problems, inputs = this.#inputs } = prepared;
      if (this.#options.observeOnly === true) {
        this.#report(differences);
        return differences.length;
      }
      const drifted = inputs === this.#inputs && this.#isDrift(digest, differences, problems);
      // A pass observes by one desired state and plans by a later one. If that state has returned, the two only look like drift.
      if (drifted && wakes !== this.#wakes && !hasLookedAgain) {
        [hasLookedAgain, scope, attempt] = [true, 'full', attempt - 1];
        continue;
      }
      if (drifted && attempt === 1)
        this.#journal.driftFound(differences, await this.#culprits.of(differences));
      let unmet: readonly Problem[] = [];
      if (differences.length > 0) {
        try {
          unmet = await prepared.apply();
        } catch (error) {
          scope = 'full';
          if (isStale(error) && attempt < STALE_ATTEMPTS && !this.#stopped) continue;
          throw error;
        }
      }
      this.#inputs = inputs;
      // A retry that fails again has changed nothing, and is not recorded.
      const made = differences.filter(
        (one) => !unmet.some(({ service_id }) => service_id === one.service_id),
      );
      this.#succeed({ digest, position, differences: made, problems: [...problems, ...unmet], drifted });
      return differences.length;
    }
  }

  /** The same was desired and in place before, so what differs now was changed from outside. */
  #isDrift(digest: string, differences: readonly Difference[], problems: readonly Problem[]): boolean {
    if (!this.#settled || this.#applied?.digest !== digest) return false;
    // What could not be done before and can be now (a parent interface came back) is no drift, nor what a problem brings.
    const hindered = new Set([...this.#problems.keys(), ...problems.map(({ service_id }) => service_id)]);
    return differences.some(
      ({ service_id, isNew }) => !isNew && (service_id === undefined || !hindered.has(service_id)),
    );
  }

  #succeed(pass: {
    readonly digest: string;
    readonly position: Position;
    readonly differences: readonly Difference[];
    readonly problems: readonly Problem[];
    readonly drifted: boolean;
  }): void {
    const { digest, position, differences, problems, drifted } = pass;
    this.#running = false;
    this.#settled = true;
    this.#problems = new Map(problems.map((problem) => [problem.service_id, problem.reason]));
    if (drifted) {
      this.#noteRepairs(differences);
      this.#journal.driftRepaired(countOf(differences), digest);
    }
    // Also a pass that had nothing to do leaves the digest of what is desired now, so that `drift --at` can compare.
    const news = this.#applied?.digest !== digest;
    const recovered = (this.#state === 'failed' || this.#recordedFailure !== null) && problems.length === 0;
    this.#applied = { digest, position };
    for (const one of this.#awaited) if (one.position <= position && this.#awaited.delete(one)) one.resolve();
    if (differences.length > 0 || news || recovered) {
      this.#journal.applied(countOf(differences), digest, position);
      // Readers take the last event for the state, so a problem that remains is recorded again.
      this.#recordedFailure = null;
    }
    if (problems.length > 0) {
      this.#fail(problems.map((problem) => `${problem.service_id}: ${problem.reason}`).join('; '));
      return;
    }
    this.#state = 'applied';
    this.#lastError = null;
    this.#recordedFailure = null;
    this.#failures = 0;
    this.#arm(this.#options.resyncMs);
  }

  #fail(reason: string, error?: unknown): void {
    const { logger, clock, random, position } = this.#deps;
    this.#failures += 1;
    this.#state = 'failed';
    this.#lastError = reason;
    if (error !== undefined) {
      this.#settled = false;
      this.#problems = new Map();
    }
    const longest = Math.min(LONGEST_RETRY_MS, FIRST_RETRY_MS * 2 ** Math.min(this.#failures - 1, 20));
    const retryMs = Math.round(longest * (0.5 + random.fraction() / 2));
    if (reason !== this.#recordedFailure) {
      this.#recordedFailure = reason;
      this.#journal.failed(reason, position(), { retryMs, failures: this.#failures });
    } else logger.debug({ retry_ms: retryMs, failures: this.#failures, at: clock.now() }, 'failed again');
    this.#schedule(retryMs, 'full');
  }

  #noteRepairs(differences: readonly Difference[]): void {
    const now = this.#deps.clock.monotonic();
    const began = this.#fights.repaired(
      differences.flatMap(({ item, moves }) => (moves ? [] : [item])),
      now,
    );
    if (began !== undefined)
      this.#deps.logger.error(
        { item: began, delay_ms: this.#fights.delayMs(now) },
        'another program keeps changing this back; repairs slow down',
      );
  }

  /** What is wrong beside failing; null while nothing is. */
  #condition(): string | null {
    if (this.#options.observeOnly === true) return 'observe only: nothing is applied';
    const item = this.#fights.item(this.#deps.clock.monotonic());
    return item === undefined ? null : `another program keeps changing ${item} back; repairs are slowed down`;
  }

  /** Says what differs, once for each state of affairs. */
  #report(differences: readonly Difference[]): void {
    this.#state = differences.length === 0 ? 'applied' : 'pending';
    this.#lastError = null;
    const seen = JSON.stringify(differences.slice(0, MOST_DIFFERENCES));
    // Nothing was applied, so a difference need not stem from the latest commit.
    if (seen !== this.#reported && differences.length > 0) this.#journal.driftFound(differences, undefined);
    this.#reported = seen;
    this.#arm(this.#options.resyncMs);
  }
}

/** Another program's commit, or the end of an interface or gateway, came between observing and applying: look again, nothing is wrong. */
const isStale = (error: unknown): boolean =>
  error instanceof Error &&
  'code' in error &&
  ['ESTALE', 'ENODEV', 'ENETDOWN', 'ENETUNREACH'].includes(String(error.code));
