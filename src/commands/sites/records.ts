/**
 * The facts about sites that follow from a change, whichever command has made it. The executor appends them, so that `compose`, a
 * change of a route and the removal of a peer need no rule of their own.
 */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { linkBetween, linkOf, linkPriority } from '../../../projections/sites/links.ts';
import type { Views } from '../../../projections/views.ts';
import { forEachOf, type Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { SITE_TYPES } from '../../vocabulary/sites.ts';
import { transactionOn } from '../staged-views.ts';
import { blockEvents } from './blocked.ts';
import { markEvent } from './links.ts';

/** Marks the changed services that only their route identifies, and takes the mark from those whose ends no longer fit. */
function marks(before: Views, after: Views, changed: ReadonlySet<unknown>): readonly AnyNewEvent[] {
  return after.services.list().flatMap((service) => {
    const { id, site_link = null } = service;
    const old = before.services.get(id);
    const found = changed.has(id) ? (linkOf(after, service) ?? (old && linkOf(before, old))) : undefined;
    const far = found?.dest_site_id ?? site_link;
    // A concurrent `unlink` can leave a direct service behind. Without the mark, its route would be an exception to the access rules.
    const isLeftOver = () =>
      far === site_link &&
      after.routes
        .ofService(id)
        .some((route) => route.dest_site_id === far && route.priority === linkPriority({ is_direct: true }));
    const mark =
      far === null || far === linkBetween(after, service)?.dest_site_id || isLeftOver() ? far : null;
    return mark === site_link ? [] : markEvent(id, mark);
  });
}

export function* siteRecords(
  before: Views,
  local: PeerId,
  events: readonly AnyNewEvent[],
): Work<readonly AnyNewEvent[]> {
  if (before.peers.get(local)?.role !== undefined) return [];
  const changed = new Set<unknown>();
  let changesSites = false;
  yield* forEachOf(events, ({ type, data }) => {
    changesSites ||= SITE_TYPES.includes(type) || ['peer.removed', 'service.deleted'].includes(type);
    // A bulk of address routes must not be staged a second time.
    if (/^route\.(site_added|updated|choice_set|deleted)$/.test(type) && 'service_id' in data)
      changed.add(data.service_id);
  });
  const { layout, all } = before.sites();
  const hasSites = all.length > 0 || events.some(({ type }) => type === 'site.created');
  if (!(changesSites && hasSites) && (changed.size === 0 || layout === undefined)) return [];
  const { views: after, add } = transactionOn(before);
  yield* add(events);
  return [...marks(before, after, changed), ...blockEvents(before, after)];
}
