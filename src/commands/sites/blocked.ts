/** The events that block and release the networks that have left their sites. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { blockedAfter, formerNetworks } from '../../../projections/sites/blocked.ts';
import type { BlockedNetwork, Views } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { Cidr, PeerId } from '../../vocabulary/brand.ts';
import { SITE_TYPES } from '../../vocabulary/sites.ts';
import { networkCidr } from '../cidr.ts';
import type { DecisionContext } from '../decision.ts';
import { requireChangeable } from '../gate.ts';
import { transactionOn } from '../staged-views.ts';
import { invalid } from './lookup.ts';

const eventsOf = (type: 'site.networks_blocked' | 'site.networks_released', all: readonly BlockedNetwork[]) =>
  [...Map.groupBy(all, ({ site_id }) => site_id)].map(
    ([entity, some]): AnyNewEvent => ({ type, entity, data: { networks: some.map(({ cidr }) => cidr) } }),
  );

/** The executor appends these to every change, so that `compose` and the removal of a peer need no rule of their own. */
export function* blockEvents(
  before: Views,
  local: PeerId,
  events: readonly AnyNewEvent[],
): Work<readonly AnyNewEvent[]> {
  if (before.peers.get(local)?.role !== undefined || before.sites().all.length === 0) return [];
  const ofSites = events.filter(({ type }) => SITE_TYPES.includes(type) || type === 'peer.removed');
  if (ofSites.length === 0) return [];
  const { views: after, add } = transactionOn(before);
  yield* add(ofSites);
  const was = before.sites().blocked;
  const now = blockedAfter(before.sites(), after.sites());
  const without = (all: readonly BlockedNetwork[], others: readonly BlockedNetwork[]) => {
    const known = new Set(others.map(({ cidr }) => cidr));
    return all.filter(({ cidr }) => !known.has(cidr));
  };
  return [
    ...eventsOf('site.networks_blocked', without(now, was)),
    ...eventsOf('site.networks_released', without(was, now)),
  ];
}

/** @param wasProtected whether a host may remember the network, although no site's block lists it */
export function releaseEvents(
  views: Views,
  given: readonly string[],
  context: DecisionContext,
  wasProtected: (cidr: Cidr) => boolean,
): readonly AnyNewEvent[] {
  requireChangeable(views, context);
  const { layout, all } = views.sites();
  const blocked = formerNetworks(views.sites());
  const [ofSites, others] = [new Set<BlockedNetwork>(), new Set<Cidr>()];
  for (const [at, text] of given.entries()) {
    const cidr = networkCidr(text, `/networks/${at}`);
    const refusal = (why: string, remedy: string) =>
      invalid(`/networks/${at}`, `cannot release ${cidr}: ${why}. Nothing was changed. ${remedy}`);
    const found = blocked.find((one) => one.cidr === cidr);
    const owner = layout && all.find(({ networks }) => networks.includes(cidr));
    if (found) ofSites.add(found);
    else if (owner) throw refusal(`it is a network of site ${owner.name}`, 'First remove it from that site.');
    else if (wasProtected(cidr)) others.add(cidr);
    else throw refusal('it is not among the blocked networks', "To see them, run 'arctic sites list'.");
  }
  const entity = views.cluster().cluster_id ?? '';
  return [
    ...eventsOf('site.networks_released', [...ofSites]),
    ...(others.size > 0
      ? [{ type: 'network.released' as const, entity, data: { networks: [...others] } }]
      : []),
  ];
}
