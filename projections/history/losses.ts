/** The departures of peers that a service depended on. They stop the service without any event about it. */

import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader, ReadFilter } from '../../events/log/contract.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import { peersIn, SETTINGS } from '../../src/vocabulary/service-settings.ts';
import { compareStamps } from '../folds/stamp.ts';
import { servicePages } from './service-events.ts';

const DEPARTURES = ['peer.left', 'peer.removed'];
const MEMBERSHIP = [...DEPARTURES, 'peer.admitted'];

/** The peers that an event writes into each setting of a service. */
const peersWritten = ({ data }: AnyEvent): readonly (readonly [field: string, peers: readonly string[]])[] =>
  SETTINGS.flatMap((setting) =>
    (setting.kind === 'peer' || setting.kind === 'peers') && setting.field in data
      ? [[setting.field, peersIn(setting, (data as Record<string, unknown>)[setting.field])] as const]
      : [],
  );

/** The departures of a service's entry and exits while it named them, and their returns, in a range of positions. */
export function* lossesOf(
  log: Pick<LogReader, 'pages' | 'read' | 'claims'>,
  service: string,
  range: Pick<ReadFilter, 'after' | 'until'> = {},
): Work<readonly AnyEvent[]> {
  if (log.read({ types: DEPARTURES, limit: 1 }).length === 0) return [];
  if (log.read({ ...range, types: MEMBERSHIP, limit: 1 }).length === 0) return [];
  const events: AnyEvent[] = [];
  for (const filter of [{ types: MEMBERSHIP }, { entity: service, stream: 'config' } as const])
    for (const page of servicePages(log, filter)) {
      events.push(
        ...page.filter(
          (one) => one.entity !== service || one.type === 'service.deleted' || peersWritten(one).length > 0,
        ),
      );
      yield;
    }
  const named = new Map<string, readonly string[]>();
  const absent = new Map<string, AnyEvent>();
  const found = new Set<AnyEvent>();
  for (const event of events.sort(compareStamps)) {
    if (event.type === 'service.deleted') break;
    const peers = () => [...named.values()].flat();
    if (event.entity === service) for (const [field, ids] of peersWritten(event)) named.set(field, ids);
    else if (event.type !== 'peer.admitted') absent.set(event.entity, absent.get(event.entity) ?? event);
    else if (absent.delete(event.entity) && peers().includes(event.entity)) found.add(event);
    // On the other side of a partition, a service can come to name a peer that has left already.
    for (const departure of peers().flatMap((peer) => absent.get(peer) ?? [])) found.add(departure);
  }
  const { after = 0, until = Number.POSITIVE_INFINITY } = range;
  return [...found].filter(({ position }) => position > after && position <= until);
}
