/** An older agent ignores a narrowed route, and one that names a site. As an entry it would send that traffic unencrypted, and as an exit it would refuse it. */

import { namedExits } from '../../projections/desired/relevant.ts';
import { narrowedRoutesText, ROUTE_FEATURES, type RouteFeature } from '../../projections/narrowed-routes.ts';
import type { Views } from '../../projections/views.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { type AnyChoice, type Choice, checkChoice, fullChoice } from '../vocabulary/net/route-choice.ts';
import { requireFeature } from './features.ts';

type Ends = Parameters<typeof namedExits<string>>[0] & { readonly source_peer_id: string };

const endsOf = (service: Ends): readonly string[] => [service.source_peer_id, ...namedExits(service)];

const membersAmong = (views: Views, peers: readonly string[]) =>
  peers
    .flatMap((id) => views.peers.get(id as PeerId) ?? [])
    .filter(({ membership }) => membership !== 'left' && membership !== 'removed');

export function requireAtEnds(views: Views, service: Ends, feature: RouteFeature): void {
  requireFeature(membersAmong(views, endsOf(service)), feature);
}

/** Refuses to give a service with narrowed routes to a peer that is too old for them. */
export function requireNarrowingAtNewEnds(
  views: Views,
  before: Ends & { readonly id: ServiceId },
  after: Ends,
): void {
  const isNewEntry = (peer: string): boolean =>
    peer === after.source_peer_id && peer !== before.source_peer_id;
  const joining = endsOf(after).filter(
    (peer) => isNewEntry(peer) || (!namedExits(before).includes(peer) && peer !== after.source_peer_id),
  );
  for (const feature of joining.length === 0 ? [] : ROUTE_FEATURES) {
    const routes = narrowedRoutesText(views, [before.id], feature);
    if (routes !== undefined) requireFeature(membersAmong(views, joining), feature, routes);
  }
}

/** `at`: the pointer of the route in the request. */
export function requireChoice(given: AnyChoice, destination: string, at: string): Choice {
  const checked = checkChoice(given, destination);
  if (!('fault' in checked)) return checked;
  const { field, fault } = checked;
  throw new ArcticError(field === 'ports' ? 'INVALID_REQUEST' : 'INVALID_CIDR', `${field}: ${fault}.`, [
    { pointer: `${at}/${field}`, message: fault },
  ]);
}

/** As an event holds it. */
export function choiceData(route: Partial<Choice>) {
  const choice = fullChoice(route);
  return { ...choice, except_cidrs: [...choice.except_cidrs] };
}
