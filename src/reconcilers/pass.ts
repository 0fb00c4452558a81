import type { ServiceId } from '../vocabulary/brand.ts';
import type {
  Difference,
  ObserveScope,
  Plan,
  Problem,
  Reconciler,
  ServiceReconcileStatus,
} from './contract.ts';

/** A reconciler without its types, so that one runner can hold several. */
export interface Passable {
  readonly name: Reconciler<unknown, unknown, Plan>['name'];
  /**
   * Observes, then plans against the desired state as it is by then; `atDesired` runs in the tick that reads it, so that what
   * it notes (digest, position) belongs to what was planned. `apply` carries the plan out. Scope `change`: only what is
   * desired has changed, so that observing may be spared.
   */
  prepare(
    atDesired: () => void,
    scope?: ObserveScope | 'change',
  ): Promise<{
    readonly differences: readonly Difference[];
    readonly inputs: string | undefined;
    /** Services that cannot have what is desired, whatever is applied. */
    readonly problems: readonly Problem[];
    /** Returns the problems that only the attempt could show. */
    apply(): Promise<readonly Problem[]>;
  }>;
  serviceStatus(service: ServiceId): ServiceReconcileStatus | undefined;
  cleanup(scope: 'shutdown' | 'all'): Promise<void>;
}

/** A plan that has to leave services out says so here; what it can do for the others it still does. */
export interface PlanWithProblems extends Plan {
  readonly problems: readonly Problem[];
}

const problemsOf = (plan: Plan): readonly Problem[] =>
  'problems' in plan ? (plan as PlanWithProblems).problems : [];

/** `catchUp` prepares the desired state in slices, so that reading it is cheap. */
export const passable = <D, O, P extends Plan>(
  reconciler: Reconciler<D, O, P>,
  catchUp?: () => Promise<unknown>,
): Passable => ({
  name: reconciler.name,
  async prepare(atDesired, scope = 'full') {
    await catchUp?.();
    let planning: P | Promise<P> | undefined =
      scope === 'change' ? reconciler.change?.(reconciler.desired()) : undefined;
    if (planning === undefined) {
      const observed = await reconciler.observe(scope === 'change' ? 'notice' : scope);
      await catchUp?.();
      planning = reconciler.plan(reconciler.desired(), observed);
    }
    atDesired();
    const plan = await planning;
    return {
      differences: plan.differences,
      inputs: plan.inputs,
      problems: problemsOf(plan),
      apply: async () => (await reconciler.apply(plan)) ?? [],
    };
  },
  serviceStatus: (service) => reconciler.serviceStatus?.(service),
  cleanup: (scope) => reconciler.cleanup(scope),
});

/** Two reconcilers that run and report as the second. Each applies its plan even if the other fails to. */
export const together = (first: Passable, second: Passable): Passable => ({
  ...second,
  async prepare(atDesired, scope) {
    const before = await first.prepare(() => undefined, scope);
    const after = await second.prepare(atDesired, scope);
    const unmet: Problem[] = [];
    const applyOf = (part: typeof before) => async () =>
      part.differences.length > 0 && unmet.push(...(await part.apply()));
    return {
      differences: [...before.differences, ...after.differences],
      inputs: (after.inputs ?? before.inputs) && [before.inputs, after.inputs].join(),
      problems: [...before.problems, ...after.problems],
      apply: () =>
        applyOf(before)()
          .finally(applyOf(after))
          .then(() => unmet),
    };
  },
  cleanup: (scope) => second.cleanup(scope).finally(() => first.cleanup(scope)),
});
