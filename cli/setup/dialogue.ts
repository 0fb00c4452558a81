/** The two series of questions of `arctic setup`. Neither changes the agent or the cluster, so both have a way back. */
import { EXIT } from '../../events/errors.ts';
import type { Context } from '../context.ts';
import { Failure } from '../failure.ts';
import { fold } from '../output.ts';
import { type Answers, type PlanInput, planLines, unrouted, withoutLast } from './answers.ts';
import { withWayBack } from './ask.ts';
import { interview, type World } from './interview.ts';
import { askProof, askService, type Surroundings } from './service-interview.ts';

export interface Dialogue {
  readonly context: Context;
  readonly world: World;
  readonly save: (answers: Answers) => void;
}

/** Asks about this host and shows the plan. @throws Failure when the plan is declined */
export function agreeOnHost(
  { context, world, save }: Dialogue,
  saved: Answers,
  plan: Omit<PlanInput, 'answers'>,
): Promise<Answers> {
  let known = saved;
  const series = async (asker: World['asker']): Promise<Answers> => {
    const answers = await interview({ ...world, asker }, known, save);
    if (answers.agreed) return answers;
    context.terminal.note('\nThe plan:');
    for (const line of planLines({ ...plan, answers }))
      context.terminal.note(fold(line, context.output.width, '  '));
    if ((await asker?.confirm({ message: 'Go ahead?', fallback: true })) === false)
      throw new Failure(
        EXIT.general,
        "nothing was changed. The answers are kept; 'arctic setup --restart' discards them.",
      );
    save({ ...answers, agreed: true });
    return { ...answers, agreed: true };
  };
  return withWayBack(world.asker, series, () => {
    if (!known.agreed) known = withoutLast(known);
  });
}

/** Asks about a service and its test. A saved answer never recreates a service or route that has since been deleted. */
export function agreeOnService(
  { context, world, save }: Dialogue,
  saved: Answers,
  around: Surroundings,
): Promise<Answers> {
  const { service: earlier, prove, ...host } = saved;
  const routes = around.services.find(({ name }) => name === earlier?.name)?.routes ?? [];
  const flagged = world.input.list('dest-cidr') !== undefined;
  // The service is created right after the last question, the one about the test.
  const gone = earlier && prove !== undefined && unrouted(earlier, routes).length > 0;
  if (gone && !flagged) {
    const text = `The earlier setup chose service ${earlier.name} for ${unrouted(earlier, routes).join(', ')}. That route does not exist now, and is not recreated.`;
    context.terminal.note(fold(text, context.output.width));
  }
  let known: Answers = gone || flagged ? host : saved;
  const series = async (asker: World['asker']): Promise<Answers> => {
    const here = { ...world, asker };
    const service = known.service === undefined ? await askService(here, around, !gone) : known.service;
    let answers = { ...known, service };
    save(answers);
    if (service && (known.prove === undefined || world.input.text('prove') !== undefined)) {
      answers = { ...answers, prove: await askProof(here, service) };
      save(answers);
    }
    return answers;
  };
  return withWayBack(world.asker, series, () => {
    known = host;
  });
}
