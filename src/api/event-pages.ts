import type { Position } from '../../events/brand.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { Log, ReadFilter } from '../../events/log/contract.ts';
import type { Work } from '../../events/slices.ts';

/** Positions that one query covers. A filter by actor or time reads each of them, in about 2 ms together. */
export const SPAN = 2_000;
/** Events that one query decodes, about 1 ms. */
const BATCH = 128;

/** The first events that match, or in reverse the last. Events that arrive meanwhile are left out. */
export function* readEvents(
  log: Pick<Log, 'head' | 'pages'>,
  filter: ReadFilter & { readonly limit: number },
  options: { readonly reverse: boolean },
): Work<readonly AnyEvent[]> {
  const found: AnyEvent[] = [];
  // An index finds one entity, or some types, without reading other events.
  const conditions = Object.keys(filter).filter((key) => !['after', 'until', 'limit'].includes(key));
  const span = ['entity', 'types'].includes(conditions.join()) ? log.head : SPAN;
  let low = filter.after ?? 0;
  let high = Math.min(filter.until ?? log.head, log.head);
  while (low < high && found.length < filter.limit) {
    const after = (options.reverse ? Math.max(low, high - span) : low) as Position;
    const until = (options.reverse ? high : Math.min(high, low + span)) as Position;
    const limit = Math.min(BATCH, filter.limit - found.length);
    const [page = []] = log.pages({ ...filter, after, until, limit }, options);
    found.push(...page);
    const cut = page[limit - 1]?.position;
    if (options.reverse) high = cut === undefined ? after : cut - 1;
    else low = cut ?? until;
    yield;
  }
  return found;
}
