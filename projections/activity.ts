/** The recent past of one host: the changes of the configuration, and the drift that was repaired. */
import type { Position } from '../events/brand.ts';
import type { NameOf } from '../events/describe.ts';
import type { AnyEvent } from '../events/envelope.ts';
import { happenedAt } from '../events/event-time.ts';
import { isoTime } from '../events/hlc.ts';
import type { ReadFilter } from '../events/log/contract.ts';
import { applyChange } from './change.ts';
import { eachEvent } from './directory.ts';
import type { Culprit } from './drift-history.ts';
import { Fold } from './fold.ts';
import { type History, isDefaultOfNewRoutes, type LifeEvent, lifeEvent } from './life.ts';

/** Entries of each list. */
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

/** The latest repair of one item. */
export interface Repair {
  readonly reconciler: string;
  readonly item: string;
  readonly desired: string | null;
  readonly observed: string | null;
  readonly found_at: string;
  readonly repaired_at: string;
  readonly by: Culprit | null;
  times: number;
}

/** Newest first. */
export async function recentRepairs(log: History, range: ReadFilter) {
  const repairs = new Map<string, Repair>();
  const nextPass = new Map<string, AnyEvent>();
  const types = ['drift.found', 'drift.repaired', 'reconcile.applied'];
  for await (const event of eachEvent(log.pages({ ...range, types }, { reverse: true }))) {
    const pass = nextPass.get(event.entity);
    if (event.type !== 'drift.found') nextPass.set(event.entity, event);
    if (event.type !== 'drift.found' || pass === undefined) continue;
    const { reconciler, differences, pid, program } = event.data;
    for (const difference of differences) {
      const key = `${reconciler} ${difference.item}`;
      const repair = repairs.get(key) ?? {
        reconciler,
        ...difference,
        found_at: isoTime(happenedAt(log, event)),
        repaired_at: isoTime(happenedAt(log, pass)),
        by: program === null ? null : { pid, program },
        times: 0,
      };
      repair.times += 1;
      repairs.set(key, repair);
    }
  }
  return { repaired: [...repairs.values()].slice(0, MOST), repaired_count: repairs.size };
}
