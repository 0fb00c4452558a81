import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { standingOf, wasLimited } from '../../events/roles/standing.ts';

/**
 * The rewinds that these peers made, and those that dropped a change of these entities, each with those changes. A limited
 * member's record appears only in its own history.
 */
export function rewindsAbout(
  log: Pick<LogReader, 'pages' | 'claims'>,
  entities: ReadonlySet<string>,
): readonly AnyEvent[] {
  const found = new Set<AnyEvent>();
  const last = new Map<string, AnyEvent>();
  for (const page of log.pages({ types: ['history.rewound', 'history.change_dropped'] }))
    for (const event of page) {
      if (event.type === 'history.rewound') {
        last.set(event.origin, event);
        if (entities.has(event.origin)) found.add(event);
      } else if (event.type === 'history.change_dropped' && entities.has(event.data.entity)) {
        if (wasLimited(standingOf(log.claims()), event) && !entities.has(event.origin)) continue;
        found.add(last.get(event.origin) ?? event).add(event);
      }
    }
  return [...found];
}
