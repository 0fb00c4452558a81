/** The states of the configuration that a host had in a range. */
import type { StoredEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { inOrderOfEffect } from '../../events/time/refetched.ts';
import { upTo } from '../../events/time/two-times.ts';
import { pauseIfDue } from '../../src/scheduling/slices.ts';
import type { Span } from '../../src/vocabulary/time/moment.ts';
import type { Fold } from '../fold.ts';
import { beginning, changesIn, foldAt } from './past.ts';

export interface State {
  /** The same object at every step. */
  readonly fold: Fold;
  /** When it took effect. */
  readonly ms: number;
  /** Those of the request that led to it. Empty for the state at the start of the range. */
  readonly events: readonly StoredEvent[];
}

/** Traffic never meets a state between two events of one request. */
export async function* statesOver(log: LogReader, { first, last }: Span): AsyncGenerator<State> {
  const start = upTo(log, { first, last: first }, 'effect');
  const { fold } = await foldAt(changesIn(log), start, {
    from: beginning(undefined, log.claims()),
  });
  let request: State & { readonly events: StoredEvent[] } = { fold, ms: first, events: [] };
  const after = log.positionAt(first);
  for (const { event, ms } of inOrderOfEffect(log, () => log.stored({ stream: 'config', after }))) {
    if (ms > last) break;
    if (fold.hasMet(event)) continue;
    if (event.correlation_id !== request.events[0]?.correlation_id) {
      yield request;
      request = { fold, ms: Math.max(ms, request.ms), events: [] };
      await pauseIfDue();
    }
    fold.apply(event);
    request.events.push(event);
  }
  yield request;
}
