import type { AnyNewEvent } from '../../events/envelope.ts';
import type { LineLogger } from '../engines/contract.ts';
import type { Position } from '../vocabulary/brand.ts';
import type { Difference, ReconcilerName } from './contract.ts';

/** Who made a foreign change, where the kernel tells. */
export interface Culprit {
  readonly pid: number | undefined;
  readonly program: string | undefined;
}

/** Limits of the events' schema. */
export const MOST_DIFFERENCES = 50;
const LONGEST_REASON = 2_000;
const LONGEST_ITEM = 300;
const LONGEST_VALUE = 1_000;
const LONGEST_PROGRAM = 64;

export const countOf = (differences: readonly Difference[]): number =>
  differences.reduce((sum, { count = 1 }) => sum + count, 0);

/** Tells of a reconciler's transitions, each as a local event and as a line of the log. */
export class Journal {
  readonly #name: ReconcilerName;
  readonly #record: (events: readonly AnyNewEvent[]) => void;
  readonly #logger: LineLogger;

  constructor(
    name: ReconcilerName,
    deps: { readonly record: (events: readonly AnyNewEvent[]) => void; readonly logger: LineLogger },
  ) {
    this.#name = name;
    this.#record = deps.record;
    this.#logger = deps.logger;
  }

  applied(changes: number, digest: string, position: Position): void {
    this.#event('reconcile.applied', { reconciler: this.#name, digest, position, changes });
    this.#logger.info({ changes, position, digest }, 'applied');
  }

  failed(
    reason: string,
    position: Position,
    next: { readonly retryMs: number; readonly failures: number },
  ): void {
    this.#event('reconcile.failed', {
      reconciler: this.#name,
      reason: reason.slice(0, LONGEST_REASON),
      position,
    });
    this.#logger.error({ retry_ms: next.retryMs, failures: next.failures, reason }, 'failed');
  }

  driftFound(differences: readonly Difference[], culprit: Culprit | undefined): void {
    const shown = differences.slice(0, MOST_DIFFERENCES).map(({ item, desired, observed }) => ({
      item: item.slice(0, LONGEST_ITEM),
      desired: desired?.slice(0, LONGEST_VALUE) ?? null,
      observed: observed?.slice(0, LONGEST_VALUE) ?? null,
    }));
    const total = countOf(differences);
    this.#event('drift.found', {
      reconciler: this.#name,
      differences: shown,
      total,
      pid: culprit?.pid ?? null,
      program: culprit?.program?.slice(0, LONGEST_PROGRAM) ?? null,
    });
    const who = culprit?.program === undefined ? {} : { pid: culprit.pid, program: culprit.program };
    this.#logger.warn({ total, ...shown[0], ...who }, 'drift found');
  }

  driftRepaired(total: number, digest: string): void {
    this.#event('drift.repaired', { reconciler: this.#name, digest, total });
    this.#logger.info({ repaired: total, digest }, 'drift repaired');
  }

  #event<T extends 'reconcile.applied' | 'reconcile.failed' | 'drift.found' | 'drift.repaired'>(
    type: T,
    data: Extract<AnyNewEvent, { type: T }>['data'],
  ): void {
    this.#record([{ type, entity: `reconciler:${this.#name}`, data } as AnyNewEvent]);
  }
}
