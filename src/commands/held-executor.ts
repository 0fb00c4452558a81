import { CATALOGUE } from '../../events/catalogue.ts';
import type { Decision } from './decision.ts';
import type { Executor } from './execute.ts';

/**
 * What a command would append for the cluster waits while this host has forgotten events of its own and is fetching them back, or
 * its clock is wrong. One that appends nothing does not: adding a peer is how a host that knows none any more gets them back. Nor
 * does what stays here, above all the note that the recovery token was used: it is for such times. A clone drops those local events.
 */
export function createHeldExecutor(
  executor: Executor,
  requireAppendable: () => void,
  isClone: () => boolean,
): Executor {
  const held = <Result>(decision: Decision<Result>): Decision<Result> => {
    const { events, named = [] } = decision;
    if ([...events, ...named].some(({ type }) => CATALOGUE[type].stream === 'config')) requireAppendable();
    return isClone() ? { events: [], result: decision.result } : decision;
  };
  return {
    execute: (request, decide) => executor.execute(request, (views, context) => held(decide(views, context))),
    executeInSlices: (request, decide) =>
      executor.executeInSlices(request, function* (views, context) {
        return held(yield* decide(views, context));
      }),
  };
}
