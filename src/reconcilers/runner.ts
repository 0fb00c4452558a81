import type { AnyNewEvent } from '../../events/envelope.ts';
import type { ProjectionName } from '../../projections/history/replay.ts';
import type { LineLogger } from '../engines/contract.ts';
import type { KernelNotice } from '../kernel/contract.ts';
import type { Position, ServiceId } from '../vocabulary/brand.ts';
import type { Clock, Random } from '../vocabulary/clock.ts';
import type { ReconcilerName, Reconcilers, ServiceReconcileStatus } from './contract.ts';
import { type LoopOptions, ReconcileLoop } from './loop.ts';
import type { Passable } from './pass.ts';

/** One reconciler with what wakes it. */
export interface ReconcilerEntry {
  readonly passable: Passable;
  /** SHA-256 of what it desires now. */
  readonly digest: () => string;
  /** Projections whose change wakes it. */
  readonly wakesOn: readonly ProjectionName[];
  /** Kernel subsystems whose foreign change wakes it. */
  readonly watches: readonly KernelNotice['subsystem'][];
}

export interface ReconcilersOptions {
  /** Default 60,000 (SPEC section 10). */
  readonly resyncMs?: number;
  readonly isIdle?: LoopOptions['isIdle'];
  readonly observeOnly?: boolean;
}

export interface ReconcilersDeps {
  readonly clock: Clock;
  readonly random: Pick<Random, 'fraction'>;
  /** `child({ reconciler })` tags every line, so that `grep reconciler=firewall` finds them. */
  readonly logger: { child(fields: { readonly reconciler: string }): LineLogger };
  /** An empty start must not wipe a working host: nothing is applied before the log has been folded. */
  readonly caughtUp: () => boolean;
  readonly bootstrapped: () => boolean;
  readonly position: () => Position;
  /** Records local events. Must not throw: a full disk does not stop repairs. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly onProjectionChanged: (listener: (name: ProjectionName) => void) => () => void;
  readonly watchKernel: (listener: (notice: KernelNotice) => void) => () => void;
  readonly reconcilers: readonly ReconcilerEntry[];
}

/** One append's changes come in one tick; a foreign transaction's notices within a few milliseconds. */
const CHANGE_COALESCE_MS = 0;
const NOTICE_COALESCE_MS = 3;
/** The longest time for which the record of a pass waits for that of another reconciler. */
const RECORD_COALESCE_MS = 20;

/** Creates the runner of all reconcilers; nothing is observed before `start()`. */
export function createReconcilers(options: ReconcilersOptions, deps: ReconcilersDeps): Reconcilers {
  const { clock, random, position } = deps;
  const running = deps.reconcilers.map((entry) => {
    const logger = deps.logger.child({ reconciler: entry.passable.name });
    const loop = new ReconcileLoop(
      entry.passable,
      { resyncMs: 60_000, ...options },
      {
        clock,
        random,
        position,
        logger,
        digest: entry.digest,
        waitingFor,
        record,
      },
    );
    return { entry, loop };
  });
  let unsubscribe: (() => void)[] = [];
  const unrecorded: AnyNewEvent[] = [];
  let cancelFlush: (() => void) | undefined;
  const started = new Set<string>();

  /** One change wakes several reconcilers. Their passes share a transaction, which costs more than a pass. */
  function record(events: readonly AnyNewEvent[]): void {
    unrecorded.push(...events);
    const isLast = !running.some(({ loop }) => loop.mayRecord);
    // The history dates the end of a start by the record of the first passes.
    const isUrgent = events.some(({ type, entity }) => type !== 'reconcile.applied' || !started.has(entity));
    for (const { entity } of events) started.add(entity);
    if (isLast || isUrgent) flush();
    else cancelFlush ??= clock.after(RECORD_COALESCE_MS, flush);
  }

  function flush(): void {
    cancelFlush?.();
    cancelFlush = undefined;
    if (unrecorded.length > 0) deps.record(unrecorded.splice(0));
  }

  function waitingFor(): string | undefined {
    if (!deps.caughtUp()) return 'waiting for the event log to be read';
    if (!deps.bootstrapped()) return 'waiting for bootstrap';
    return undefined;
  }

  function onChanged(name: ProjectionName): void {
    // Bootstrap opens the gate for all.
    for (const { entry, loop } of running)
      if (name === 'cluster' || entry.wakesOn.includes(name)) loop.wake(CHANGE_COALESCE_MS);
  }

  function onNotice(notice: KernelNotice): void {
    for (const { entry, loop } of running)
      if (notice.overrun || entry.watches.includes(notice.subsystem))
        loop.wakeForForeignChange(notice, NOTICE_COALESCE_MS);
  }

  return {
    async start() {
      unsubscribe = [deps.onProjectionChanged(onChanged), deps.watchKernel(onNotice)];
      for (const { loop } of running) loop.start();
    },
    async stop() {
      for (const end of unsubscribe) end();
      unsubscribe = [];
      await Promise.all(running.map(({ loop }) => loop.stop()));
      flush();
    },
    async sync() {
      await Promise.all(running.map(({ loop }) => loop.passNow()));
      flush();
    },
    async applied(name) {
      await running.find(({ loop }) => loop.name === name)?.loop.applied();
    },
    isBusy: (name) => running.some(({ loop }) => loop.name === name && loop.isBusy),
    status: () => running.map(({ loop }) => loop.status()),
    serviceStatus(service: ServiceId) {
      return Object.fromEntries(
        running.map(({ loop }) => [loop.name, loop.serviceStatus(service)]),
      ) as Record<ReconcilerName, ServiceReconcileStatus>;
    },
    drift: () => Promise.all(running.map(({ loop }) => loop.drift())),
    async cleanup(scope) {
      for (const { loop } of [...running].reverse()) await loop.cleanup(scope);
    },
  };
}
