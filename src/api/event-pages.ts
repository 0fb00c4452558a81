import { setImmediate as turn } from 'node:timers/promises';
import type { Position } from '../../events/brand.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { Log, ReadFilter } from '../../events/log/contract.ts';

/**
 * Positions looked at in one turn of the event loop. For an actor or a time every event has to be read, which takes some 20 ms for
 * these, and a second or more for a log of a million.
 */
export const SPAN = 20_000;

/** The first events that fit, or the last, newest first; other work of the agent goes on between. */
export async function readInTurns(
  log: Pick<Log, 'head' | 'pages'>,
  filter: ReadFilter & { readonly limit: number },
  options: { readonly reverse: boolean },
): Promise<readonly AnyEvent[]> {
  const { limit } = filter;
  const found: AnyEvent[] = [];
  let low = filter.after ?? 0;
  let high = Math.min(filter.until ?? log.head, log.head);
  while (low < high && found.length < limit) {
    const after = options.reverse ? Math.max(low, high - SPAN) : low;
    const until = options.reverse ? high : Math.min(high, low + SPAN);
    const span = { after: after as Position, until: until as Position, limit: limit - found.length };
    found.push(...(log.pages({ ...filter, ...span }, options).next().value ?? []));
    if (options.reverse) high = after;
    else low = until;
    if (low < high) await turn();
  }
  return found;
}
