/** The peers that have been entries and exits of services, and the crashes of an exit. */

import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import { servicePages } from './service-events.ts';

type Log = Pick<LogReader, 'pages' | 'origin' | 'claims'>;

const SETTINGS = ['service.created', 'service.updated', 'service.fallbacks_set'];

/** At any time. Without `services`, of all. */
export function* endsEver(log: Log, services?: readonly string[]) {
  const [entries, exits] = [new Set<string>(), new Set<string>()];
  for (const scope of services?.map((entity) => ({ entity })) ?? [{}])
    for (const page of servicePages(log, { ...scope, types: SETTINGS })) {
      for (const { data } of page) {
        if ('source_peer_id' in data && data.source_peer_id) entries.add(data.source_peer_id);
        if ('target_peer_id' in data && data.target_peer_id) exits.add(data.target_peer_id);
        if ('fallback_peer_ids' in data) for (const exit of data.fallback_peer_ids) exits.add(exit);
      }
      yield;
    }
  return { entries, exits };
}

/** By service: the sides, `entry` and `exit`, that a peer has had at any time. */
export function* sidesEver(log: Log, peer: string): Work<ReadonlyMap<string, ReadonlySet<string>>> {
  const sides = new Map<string, Set<string>>();
  for (const page of servicePages(log, { types: SETTINGS })) {
    for (const { entity, data } of page) {
      const add = (side: string) => sides.set(entity, (sides.get(entity) ?? new Set<string>()).add(side));
      if ('source_peer_id' in data && data.source_peer_id === peer) add('entry');
      if ('target_peer_id' in data && data.target_peer_id === peer) add('exit');
      if ('fallback_peer_ids' in data && data.fallback_peer_ids.includes(peer)) add('exit');
    }
    yield;
  }
  return sides;
}

/** The crashes of this host while it was an exit of the service. */
export function* crashesAsExit(log: Log, entity: string): Work<readonly AnyEvent[]> {
  const events: AnyEvent[] = [];
  for (const filter of [{ entity, types: [...SETTINGS, 'service.deleted'] }, { types: ['agent.crashed'] }])
    for (const page of servicePages(log, filter)) {
      events.push(...page);
      yield;
    }
  let [isTarget, isFallback] = [false, false];
  return events
    .sort((a, b) => a.position - b.position)
    .filter(({ type, data }) => {
      if ('target_peer_id' in data && data.target_peer_id) isTarget = data.target_peer_id === log.origin;
      if ('fallback_peer_ids' in data) isFallback = data.fallback_peer_ids.includes(log.origin);
      if (type === 'service.deleted') isTarget = isFallback = false;
      return type === 'agent.crashed' && (isTarget || isFallback);
    });
}
