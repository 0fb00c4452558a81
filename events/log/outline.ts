import type { StoredEvent } from '../envelope.ts';

/** The newest events of a transaction are always kept: gossip pushes this many from memory. */
const KEPT = 256;

const outlines = new WeakMap<readonly StoredEvent[], readonly StoredEvent[]>();

/** The types that add a route. */
export const ADDS_ROUTE = ['route.added', 'route.narrow_added', 'route.site_added'] as const;

export const addsRoute = <Event extends { readonly type: string }>(
  event: Event,
): event is Event & { readonly type: (typeof ADDS_ROUTE)[number] } =>
  event.type === 'route.added' || event.type === 'route.narrow_added' || event.type === 'route.site_added';

/** Whether an event changes routes and nothing else. */
export const isAboutRoutes = ({ type, entity }: StoredEvent): boolean =>
  type.startsWith('route.') && (entity.startsWith('rte_') || entity.startsWith('routes:'));

/**
 * A transaction without the route events in the middle of its streams, for subscribers that look for other events. They all run in one
 * tick, and each pass over 20,000 events takes 2 ms.
 */
export function outlineOf<Event extends StoredEvent>(events: readonly Event[]): readonly Event[] {
  if (events.length <= KEPT) return events;
  const outline =
    (outlines.get(events) as readonly Event[] | undefined) ??
    events.filter(
      (event, at) =>
        event.stream !== events[at - 1]?.stream ||
        event.stream !== events[at + 1]?.stream ||
        at >= events.length - KEPT ||
        !isAboutRoutes(event),
    );
  outlines.set(events, outline);
  return outline;
}
