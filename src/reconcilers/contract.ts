import type { Position, ServiceId } from '../vocabulary/brand.ts';

export type ReconcilerName = 'network' | 'firewall' | 'tproxy' | 'iptun';

/** One thing that differs between desired and observed, in words. */
export interface Difference {
  readonly item: string;
  readonly desired: string | null;
  readonly observed: string | null;
  readonly service_id?: ServiceId;
  /** The number of that service's route, if the item is one. */
  readonly route?: number;
  /** A policy rule that only changes its priority. Nobody undid a repair, so it never counts as a fight. */
  readonly moves?: true;
  /** A parameter of an interface that has just appeared. Nobody changed it, so it is no drift. */
  readonly isNew?: true;
  /** Set if it stands for that many elements, which are too many to name. */
  readonly count?: number;
}

export interface Problem {
  readonly service_id: ServiceId;
  readonly reason: string;
}

export interface Plan {
  /** Empty when nothing has to be done. */
  readonly differences: readonly Difference[];
  /**
   * The facts about the host that the wanted rules follow from, besides the desired state. When they change, a difference is no
   * drift. Absent if the plan has not looked at them.
   */
  readonly inputs?: string;
}

/** `notice`: what others may have changed since the last pass; `full`: everything, whatever is remembered. */
export type ObserveScope = 'full' | 'notice';

/** Three idempotent verbs (after cilium/statedb's reconciler); the runner owns time, retries and reports. */
export interface Reconciler<Desired, Observed, P extends Plan> {
  readonly name: ReconcilerName;
  desired(): Desired;
  /** Reads `desired` only before its first pause. */
  observe(scope?: ObserveScope): Promise<Observed>;
  /** Decides what to do; touches nothing outside the process. */
  plan(desired: Desired, observed: Observed): P | Promise<P>;
  /**
   * The plan for what is desired now, from what the last pass left in place and without observing; undefined when that is
   * not known (any more), or does not suffice.
   */
  change?(desired: Desired): Promise<P> | undefined;
  /** May return the services that it had to leave out. The differences of those services remain. */
  apply(plan: P): Promise<void> | Promise<readonly Problem[]>;
  /** Status a service has with this reconciler after a pass that applied, from what was observed; default `applied`. */
  serviceStatus?(service: ServiceId): ServiceReconcileStatus | undefined;
  /** Removes what must not outlive the agent (TProxy rules) or everything (`all`). */
  cleanup(scope: 'shutdown' | 'all'): Promise<void>;
}

export interface ServiceReconcileStatus {
  readonly state: 'applied' | 'pending' | 'failed';
  readonly reason: string | null;
}

export interface ReconcilerStatus {
  readonly name: ReconcilerName;
  readonly state: 'applied' | 'pending' | 'failed';
  readonly last_run_at: string | null;
  readonly last_error: string | null;
  readonly next_run_at: string | null;
  readonly applied_digest: string | null;
  readonly applied_position: Position | null;
  readonly consecutive_failures: number;
  /** What an operator should know although nothing failed: a fight, observe-only. */
  readonly condition: string | null;
}

export interface DriftReport {
  readonly reconciler: ReconcilerName;
  readonly differences: readonly Difference[];
  /** When they are repaired, where that waits because somebody keeps undoing repairs; null where nothing waits. */
  readonly repair_at: string | null;
}

/** What the API and the agent see of the reconcilers. */
export interface Reconcilers {
  start(): Promise<void>;
  stop(): Promise<void>;
  /** A full pass of all, now; resolves when each has run once. */
  sync(): Promise<void>;
  /** Resolves once a reconciler has applied the log up to its present end; never after `stop`. */
  applied(name: ReconcilerName): Promise<void>;
  /** A change waits for a pass, or a pass runs. */
  isBusy(name: ReconcilerName): boolean;
  status(): readonly ReconcilerStatus[];
  serviceStatus(service: ServiceId): Readonly<Record<ReconcilerName, ServiceReconcileStatus>>;
  /** Observes without applying. */
  drift(): Promise<readonly DriftReport[]>;
  cleanup(scope: 'shutdown' | 'all'): Promise<void>;
}

/** Keeps the earlier values of kernel parameters, so that an uninstall can restore them. */
export interface SysctlMemory {
  get(key: string): string | undefined;
  /** The result is awaited before the parameter changes. */
  set(key: string, value: string): unknown;
}
