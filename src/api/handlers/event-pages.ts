import type { StoredEvent } from '../../../events/envelope.ts';
import type { Log, ReadFilter } from '../../../events/log/contract.ts';
import { ADDS_ROUTE } from '../../../events/log/outline.ts';
import { lossesOf } from '../../../projections/history/losses.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { Position } from '../../vocabulary/brand.ts';

/** Positions that one query covers. A filter by actor or time reads each of them, in about 2 ms together. */
export const SPAN = 2_000;
/** Events that one query decodes, about 1 ms. */
const BATCH = 128;

/** Above these numbers a scan finds the events of a service's routes sooner than a lookup of each route. */
const FEW_ROUTES = 256;
const FEW_EVENTS = 4 * SPAN;

type EventLog = Pick<Log, 'head' | 'pages' | 'stored' | 'read' | 'entityVersion' | 'claims'>;
type Bounded = ReadFilter & { readonly limit: number };
type Options = { readonly reverse: boolean };

/** With `related`, the entity is a service, and the events of its routes and the loss of its peers match too. */
export type Selection = ReadFilter & { readonly related?: true };

/** The first stored events that match, or in reverse the last. Events that arrive meanwhile are left out. */
export function* readEvents(
  log: EventLog,
  { related, ...filter }: Selection & Bounded,
  options: Options,
): Work<readonly StoredEvent[]> {
  const { entity: service, ...rest } = filter;
  if (!related || service === undefined) return yield* readMatching(log, filter, options);
  const range = {
    after: filter.after ?? (0 as Position),
    until: Math.min(filter.until ?? log.head, log.head) as Position,
  };
  const routes = range.until - range.after > SPAN ? yield* fewRoutes(log, service) : undefined;
  const losses = yield* lossesOf(log, service, range);
  const found = new Map<number, StoredEvent>();
  let events: StoredEvent[] = [];
  const take = (more: readonly StoredEvent[]): void => {
    for (const event of more) found.set(event.position, event);
    events = [...found.values()].sort((a, b) => (a.position - b.position) * (options.reverse ? -1 : 1));
    // Once the page is full, the other searches can only add events before its end.
    const last = events[filter.limit - 1]?.position;
    if (last !== undefined) range[options.reverse ? 'after' : 'until'] = last;
  };
  for (const { position } of losses)
    take(log.read({ ...rest, after: (position - 1) as Position, until: position }));
  take(yield* readMatching(log, { ...filter, ...range }, options));
  if (routes === undefined) take(yield* readMatching(log, { ...rest, ...range, service }, options));
  for (const entity of routes ?? [])
    take(yield* readMatching(log, { ...rest, ...range, entity }, options, log.head));
  return events.slice(0, filter.limit);
}

/** The entities of a service's route events; undefined if they or their events are many. */
function* fewRoutes(log: EventLog, service: string): Work<readonly string[] | undefined> {
  const added = log.read({ types: ADDS_ROUTE, service, limit: FEW_ROUTES });
  if (added.length === FEW_ROUTES) return undefined;
  const entities = [`routes:${service}`, ...added.map(({ entity }) => entity)];
  let count = 0;
  for (const entity of entities) {
    count += log.entityVersion(entity);
    if (count > FEW_EVENTS) return undefined;
    yield;
  }
  return entities;
}

/** An index finds one entity, or some types, without reading other events. */
function spanFor(log: EventLog, filter: ReadFilter): number {
  const conditions = Object.keys(filter).filter((key) => !['after', 'until', 'limit'].includes(key));
  return ['entity', 'types'].includes(conditions.join()) ? log.head : SPAN;
}

function* readMatching(
  log: EventLog,
  filter: Bounded,
  options: Options,
  span = spanFor(log, filter),
): Work<readonly StoredEvent[]> {
  const found: StoredEvent[] = [];
  let low = filter.after ?? 0;
  let high = Math.min(filter.until ?? log.head, log.head);
  while (low < high && found.length < filter.limit) {
    const after = (options.reverse ? Math.max(low, high - span) : low) as Position;
    const until = (options.reverse ? high : Math.min(high, low + span)) as Position;
    const limit = Math.min(BATCH, filter.limit - found.length);
    const [page = []] = log.stored({ ...filter, after, until, limit }, options);
    found.push(...page);
    const cut = page[limit - 1]?.position;
    if (options.reverse) high = cut === undefined ? after : cut - 1;
    else low = cut ?? until;
    yield;
  }
  return found;
}
