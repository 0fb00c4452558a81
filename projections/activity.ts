/** The recent changes of the configuration, as one host received them. */
import type { Position } from '../events/brand.ts';
import type { NameOf } from '../events/describe.ts';
import type { AnyEvent } from '../events/envelope.ts';
import type { ReadFilter } from '../events/log/contract.ts';
import { applyChange } from './change.ts';
import { eachEvent } from './directory.ts';
import { Fold } from './fold.ts';
import { type History, isDefaultOfNewRoutes, type LifeEvent, lifeEvent } from './life.ts';

/** Entries of the list. */
const MOST = 50;
/** Earlier events of a thing that are folded to find the values an event replaced. */
const MOST_EARLIER = 256;

/** Tells one event with the values it replaced, unless the thing has too long a past. */
export function tellChange(log: History, event: AnyEvent, nameOf: NameOf): LifeEvent {
  const past = { stream: 'config', until: (event.position - 1) as Position } as const;
  const earlier = log.read({ ...past, entity: event.entity, limit: MOST_EARLIER });
  if (earlier.length === MOST_EARLIER) return lifeEvent(log, event, nameOf);
  const service =
    'service_id' in event.data ? log.read({ ...past, entity: String(event.data.service_id), limit: 1 }) : [];
  const fold = new Fold(log.forks());
  for (const one of [...service, ...earlier]) fold.apply(one);
  return lifeEvent(log, event, nameOf, applyChange(fold, event));
}

const isChange = ({ stream, type }: AnyEvent): boolean =>
  stream === 'config'
    ? !type.startsWith('cluster.lock_')
    : type === 'log.restored' || type === 'agent.started';

/** Newest first. Consecutive events of one type and request are one entry, so that 700 new routes do not hide the rest. */
export async function recentChanges(log: History, range: ReadFilter, nameOf: NameOf) {
  const changes: (LifeEvent & { similar: number })[] = [];
  let count = 0;
  let later: AnyEvent | undefined;
  for await (const event of eachEvent(log.pages(range, { reverse: true }))) {
    if (!isChange(event) || isDefaultOfNewRoutes(log, event)) continue;
    const similar = later?.type === event.type && later.correlation_id === event.correlation_id;
    later = event;
    if (!similar && ++count <= MOST) changes.push({ ...tellChange(log, event, nameOf), similar: 0 });
    const entry = changes[count - 1];
    if (similar && entry !== undefined) entry.similar += 1;
  }
  return { changes: changes.sort((a, b) => b.time.localeCompare(a.time)), change_count: count };
}
