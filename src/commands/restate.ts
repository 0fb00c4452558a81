/**
 * A command also writes the settings that it names and that already have that value here. Another member may have changed one of them
 * without this host's knowledge, and the later write wins.
 */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { LIMITED_EVENTS } from '../../events/roles/standing.ts';
import { oneSettingEach, sharedRowOf } from '../../events/shared-settings.ts';
import { hasDeparted } from '../../projections/sites/view.ts';
import type { Views } from '../../projections/views.ts';
import type { Work } from '../scheduling/slices.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';

/** A script that repeats a command must leave a limited member most of its quota of events. */
const MAX_QUOTA_USED = LIMITED_EVENTS / 10;

/** Only full members write settings, apart from those of a limited member itself. */
const hasOtherWriter = (views: Views, local: PeerId, entity: string): boolean =>
  views.peers
    .list()
    .some(
      (peer) => peer.id !== local && !hasDeparted(peer) && (peer.role === undefined || peer.id === entity),
    );

/** Adds the `named` settings to the events of a decision. A setting that `checkRights` refuses is left out, because it is no change. */
export function* restating(
  views: Views,
  local: PeerId,
  {
    events,
    named = [],
  }: { readonly events: readonly AnyNewEvent[]; readonly named?: readonly AnyNewEvent[] },
  checkRights: (events: readonly AnyNewEvent[]) => Work,
): Work<readonly AnyNewEvent[]> {
  if (named.length === 0) return events;
  const terms = views.roles().terms.get(local);
  if (terms !== undefined && views.roles().lastSeqOf(local) - terms.reviewed > MAX_QUOTA_USED) return events;
  const merged = [...events];
  for (const event of named
    .flatMap(oneSettingEach)
    .filter(({ entity }) => hasOtherWriter(views, local, entity))) {
    try {
      yield* checkRights([event]);
    } catch (error) {
      if (error instanceof ArcticError) continue;
      throw error;
    }
    const at = merged.findIndex(
      (one) =>
        one.type === event.type && one.entity === event.entity && sharedRowOf(one) === sharedRowOf(event),
    );
    const same = merged[at];
    if (same === undefined) merged.push(event);
    // Spreading two unions of all event types would take the type checker a minute.
    else
      merged[at] = Object.assign({}, same, { data: { ...(event.data as object), ...(same.data as object) } });
  }
  return merged;
}
