/** The states of the configuration that a gateway had in a range. */

import type { StoredEvent } from '../../events/envelope.ts';
import { readable } from '../../events/gate/readable.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { inForceFrom } from '../../events/time/two-times.ts';
import { inSlices, pauseIfDue, sorting } from '../../src/scheduling/slices.ts';
import { timeOf } from '../../src/vocabulary/time/hlc.ts';
import type { Span } from '../../src/vocabulary/time/moment.ts';
import { Fold } from '../fold.ts';

export interface State {
  /** The same object at every step. */
  readonly fold: Fold;
  /** When it took effect. */
  readonly ms: number;
  /** Those of the request that led to it. Empty for the state at the start of the range. */
  readonly events: readonly StoredEvent[];
}

/**
 * Traffic never meets a state between two events of one request.
 * @param log has the changes
 * @param gateway dates them. Without this log, or if it lacks a change, the change counts from its making.
 */
export async function* statesOver(
  log: LogReader,
  gateway: LogReader | undefined,
  { first, last }: Span,
): AsyncGenerator<State> {
  const timeThere = gateway && inForceFrom(gateway);
  function effectOf(event: StoredEvent): number {
    // A gateway ends a rule by its own clock, and may get the event much later.
    const read = event.type === 'access.rule_expired' ? readable(event) : undefined;
    if (read?.type === 'access.rule_expired' && read.data.expires_at)
      return Date.parse(read.data.expires_at) || timeOf(event.hlc);
    const [there] = gateway === log ? [event] : (gateway?.chain(event.origin, 'config', event.seq, 1) ?? []);
    return timeThere && there?.id === event.id ? timeThere(there) : timeOf(event.hlc);
  }
  const fold = new Fold(log.claims());
  const later: { readonly event: StoredEvent; readonly ms: number }[] = [];
  /** By origin. A fold takes each chain in its order. */
  const latest = new Map<string, number>();
  for (const page of log.stored({ stream: 'config' })) {
    for (const event of page) {
      const ms = Math.max(effectOf(event), latest.get(event.origin) ?? 0);
      latest.set(event.origin, ms);
      if (ms <= first) fold.apply(event);
      else if (ms <= last) later.push({ event, ms });
    }
    await pauseIfDue();
  }

  let request: State & { readonly events: StoredEvent[] } = { fold, ms: first, events: [] };
  for (const { event, ms } of await inSlices(sorting(later, (a, b) => a.ms - b.ms))) {
    if (event.correlation_id !== request.events[0]?.correlation_id) {
      yield request;
      request = { fold, ms, events: [] };
      await pauseIfDue();
    }
    fold.apply(event);
    request.events.push(event);
  }
  yield request;
}
