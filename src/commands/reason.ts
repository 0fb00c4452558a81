import { CATALOGUE } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { withReason } from '../../events/explanation.ts';
import { isLimited } from '../../projections/roles.ts';
import type { Views } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';

/** An observation changes nothing, and a lease only brackets a change. Breaking another's lease is one. */
const isChange = (event: AnyNewEvent): boolean =>
  event.type === 'cluster.lock_released'
    ? event.data.broken
    : event.type !== 'cluster.lock_acquired' && CATALOGUE[event.type].stream === 'config';

/**
 * Adds the operator's reason to the events of a decision. Members refuse that event from a limited member, so such a member
 * keeps the reason in its local events. So does a new host, for the events that it may bring along when it joins as a limited one.
 */
export function explained(
  views: Views,
  local: PeerId,
  events: readonly AnyNewEvent[],
  reason: string | undefined,
): readonly AnyNewEvent[] {
  if (reason === undefined || !events.some(isChange)) return events;
  const mayJoinLimited =
    views.peers.list().every(({ id }) => id === local) &&
    views.admission().closures.length === 0 &&
    events.every(({ type }) => CATALOGUE[type].limited !== undefined);
  return withReason(events, reason, mayJoinLimited || isLimited(views, local) ? 'local' : 'config');
}
