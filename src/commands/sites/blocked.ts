/** The events that block and release the networks that have left their sites. */
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { blockedAfter } from '../../../projections/sites/blocked.ts';
import { linkServices } from '../../../projections/sites/links.ts';
import type { BlockedNetwork, Views } from '../../../projections/views.ts';
import { networkCidr } from '../cidr.ts';
import type { DecisionContext } from '../decision.ts';
import { requireChangeable } from '../gate.ts';
import { invalid } from './lookup.ts';

const eventsOf = (type: 'site.networks_blocked' | 'site.networks_released', all: readonly BlockedNetwork[]) =>
  [...Map.groupBy(all, ({ site_id }) => site_id)].map(
    ([entity, some]): AnyNewEvent => ({ type, entity, data: { networks: some.map(({ cidr }) => cidr) } }),
  );

/** For a change that has turned one state into the other. */
export function blockEvents(before: Views, after: Views): readonly AnyNewEvent[] {
  const stripped = linkServices(before).flatMap(({ service, to, is_direct }) =>
    !is_direct && after.routes.countOf(service.id) === 0 ? to : [],
  );
  const was = before.sites().blocked;
  const now = blockedAfter(before.sites(), after.sites(), new Set(stripped));
  const without = (all: readonly BlockedNetwork[], others: readonly BlockedNetwork[]) => {
    const known = new Set(others.map(({ cidr }) => cidr));
    return all.filter(({ cidr }) => !known.has(cidr));
  };
  return [
    ...eventsOf('site.networks_blocked', without(now, was)),
    ...eventsOf('site.networks_released', without(was, now)),
  ];
}

export function releaseEvents(views: Views, given: readonly string[], context: DecisionContext) {
  requireChangeable(views, context);
  const { blocked } = views.sites();
  const released = given.map((text, at) => {
    const cidr = networkCidr(text, `/networks/${at}`);
    const found = blocked.find((one) => one.cidr === cidr);
    if (found !== undefined) return found;
    throw invalid(
      `/networks/${at}`,
      `cannot release ${cidr}: it is not among the blocked networks. Nothing was changed. To see them, run 'arctic sites list'.`,
    );
  });
  return eventsOf('site.networks_released', [...new Set(released)]);
}
