import type { Context } from '../context.ts';
import { exposureNote, exposureText } from '../effect/text.ts';
import { toFailure } from '../failure.ts';
import { withAuthors } from './authors.ts';
import { runSurroundings } from './outcome.ts';
import type { Plan } from './plan.ts';
import { withEffect } from './plan-effect.ts';
import { renderPlan } from './plan-text.ts';
import { carryOut, type RunDeps, type RunOutcome, type RunRequest, type StepOutcome } from './run.ts';

/** With --yes nobody would end the rounds in a cluster that never stops changing. */
const MOST_PLANS = 5;

/** Shows a plan that is about to be confirmed. When stdout carries data, a person at a terminal gets it on stderr. */
export function showPlan({ output, terminal, clock }: Context, plan: Plan): void {
  if (output.format === 'table') terminal.data(renderPlan(plan, output.style, clock.now()));
  else if (terminal.canAsk) terminal.note(renderPlan(plan, output.style, clock.now()));
}

/** A script gets a note if traffic loses its encryption. It is no warning, so --strict allows it. @throws the plan's refusal */
export async function agree(context: Context, { changes, effect, refusal }: Plan): Promise<void> {
  if (refusal) throw refusal;
  const { terminal, clock } = context;
  const question = changes.length === 1 ? 'Make this change?' : `Make these ${changes.length} changes?`;
  await context.confirm([(effect && exposureText(effect)) ?? [], question].flat().join(' '));
  const note = effect && !terminal.canAsk && exposureNote(effect, clock.now());
  if (note) terminal.note(note);
}

/**
 * Carries out a confirmed plan. If the cluster now needs a different plan, shows that one and asks again. The lock is not held while
 * a person reads. @returns the last plan, with the peers that earlier ones added
 */
export async function runConfirmed(
  context: Context,
  request: RunRequest,
  deps: Pick<RunDeps, 'client' | 'contacts'>,
): Promise<{ readonly plan: Plan; readonly outcome: RunOutcome }> {
  const { clock, configPath, terminal } = context;
  const attempt = (plan: Plan): Promise<RunOutcome> => {
    const surroundings = runSurroundings(context);
    return carryOut({ ...request, plan }, { ...deps, clock, configPath, ...surroundings }).finally(() => {
      surroundings.release();
      terminal.status('');
    });
  };
  let { plan } = request;
  let outcome = await attempt(plan);
  let steps: readonly StepOutcome[] = outcome.steps;
  try {
    for (let shown = 1; outcome.newPlan !== undefined; shown += 1) {
      if (shown === MOST_PLANS)
        throw new Error(`the cluster changed after each of ${MOST_PLANS} plans; try again later`);
      plan = await withAuthors(
        deps.client,
        await withEffect(deps.client, outcome.newPlan.state, outcome.newPlan.plan, clock.now()),
      );
      terminal.note('The cluster changed after the plan was shown. This is the new plan:');
      showPlan(context, plan);
      if (plan.changes.length > 0)
        await agree(context, plan).catch(() => {
          throw plan.refusal ?? new Error('the new plan was not confirmed');
        });
      outcome = await attempt(plan);
      steps = [...steps, ...outcome.steps];
    }
  } catch (error) {
    outcome = { ...outcome, failure: toFailure(error) };
  }
  const joined = request.plan.changes.filter(
    ({ kind, action, name }) =>
      kind === 'peer' &&
      action === 'add' &&
      !plan.changes.some((one) => one.kind === kind && one.name === name),
  );
  return { plan: { ...plan, changes: [...joined, ...plan.changes] }, outcome: { ...outcome, steps } };
}
