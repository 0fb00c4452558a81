/** Makes the changes of a dropped history again that took a right away, so that dropping it gives no right back. */

import { MOST_IN_REACH } from '../../events/catalogue/role.ts';
import type { AnyEvent, AnyNewEvent } from '../../events/envelope.ts';
import type { Views } from '../../projections/views.ts';
import type { ClientId, PeerId, ServiceId } from '../vocabulary/brand.ts';
import { newEventId } from '../vocabulary/ids.ts';
import { bitsOf, isCidr } from '../vocabulary/net/cidr.ts';
import { repeatedRules } from './access/repeats.ts';
import { decideWithdrawSecrets } from './credentials.ts';
import type { DecisionContext } from './decision.ts';
import { repeatedRoutes } from './repeated-routes.ts';

/** The right that an event takes away or gives back. Undefined for any other event. */
function rightOf(event: AnyEvent): { readonly right: string; readonly isTaken: boolean } | undefined {
  switch (event.type) {
    case 'peer.removed':
    case 'peer.admitted':
      return { right: 'membership', isTaken: event.type === 'peer.removed' };
    case 'peer.limited':
    case 'peer.raised':
      return { right: 'role', isTaken: event.type === 'peer.limited' };
    case 'admission.closed':
    case 'admission.opened':
      return { right: 'admission', isTaken: event.type === 'admission.closed' };
    case 'service.lock_set':
      return { right: 'lock', isTaken: event.data.locked };
    case 'service.updated':
      return event.data.on_failure && { right: 'bypass', isTaken: event.data.on_failure === 'reject' };
    case 'site.layout_set':
      return { right: 'branches', isTaken: event.data.branches_reach === 'hub' };
    case 'site.direct_paths_set':
      return { right: 'direct paths', isTaken: event.data.direct_paths === 'off' };
    case 'access.rule_added':
    case 'access.extended_rule_added':
      return { right: 'access', isTaken: event.data.action !== 'allow' };
    case 'access.rule_deleted':
    case 'access.extended_rule_deleted':
      return { right: 'access', isTaken: event.data.action === 'allow' };
    case 'peer.updated':
      return event.data.api_access && { right: 'api', isTaken: event.data.api_access === 'internal' };
    case 'peer.client_networks_set':
    case 'peer.history_pinned':
    case 'credential.revoked':
    case 'credential.rotated':
    case 'invitation.revoked':
    case 'invitation.used':
      return { right: event.type, isTaken: true };
    default:
      return undefined;
  }
}

/** The events of one history that took a right away, unless a later one gave it back. */
export function restrictionsIn(history: readonly AnyEvent[]): readonly AnyEvent[] {
  const taken = new Map<string, AnyEvent[]>();
  for (const event of history) {
    const found = rightOf(event);
    if (found === undefined) continue;
    const key = `${found.right} ${event.entity}`;
    if (found.isTaken) taken.set(key, [...(taken.get(key) ?? []), event]);
    else taken.delete(key);
    if (event.type === 'peer.admitted') taken.delete(`peer.history_pinned ${event.entity}`);
  }
  return [...taken.values()].flat().sort((a, b) => a.seq - b.seq);
}

/** The networks that both lists allow. */
function commonReach(a: readonly string[], b: readonly string[]): string[] {
  const within = (inner: readonly string[], outer: readonly string[]) =>
    inner.filter((cidr) => outer.some((wider) => bitsOf(cidr).startsWith(bitsOf(wider))));
  return [...new Set([...within(a, b), ...within(b, a)])].sort().slice(0, MOST_IN_REACH);
}

/** `same`: all restrictions of the event's entity, oldest first. The event is the last of its type. */
function repeat(
  views: Views,
  event: AnyEvent,
  same: readonly AnyEvent[],
  context: DecisionContext,
): readonly AnyNewEvent[] {
  const { entity } = event;
  const peer = views.peers.get(entity as PeerId);
  const isPresent = peer !== undefined && peer.membership !== 'removed' && peer.id !== context.localPeer;
  const credential = views.credentials.get(entity as ClientId);
  switch (event.type) {
    case 'peer.removed': {
      if (!isPresent) return [];
      const id = newEventId(context.ids);
      const pin = same.findLast((one) => one.type === 'peer.history_pinned');
      const pins: AnyNewEvent[] =
        pin === undefined
          ? []
          : [{ type: pin.type, entity, data: { ...pin.data, departures: [id], left: false } }];
      return [
        { id, type: event.type, entity, data: { peer_id: entity, last_seq: event.data.last_seq } },
        ...pins,
        ...decideWithdrawSecrets(views, peer.id, context).events,
      ];
    }
    case 'peer.limited': {
      if (!isPresent) return [];
      const wanted = event.data.reach.filter(isCidr);
      const reach = commonReach(wanted, peer.reach ?? wanted);
      if (reach.join() === peer.reach?.join()) return [];
      const first = peer.reach === undefined ? same.find((one) => one.type === event.type) : event;
      return [{ type: event.type, entity, data: { last_seq: (first ?? event).data.last_seq, reach } }];
    }
    case 'peer.client_networks_set': {
      const known = peer?.client_networks ?? [];
      const client_networks = commonReach(event.data.client_networks.filter(isCidr), known);
      return client_networks.join() === known.join()
        ? []
        : [{ type: event.type, entity, data: { client_networks } }];
    }
    case 'peer.updated':
      return peer?.api_access === 'open'
        ? [{ type: event.type, entity, data: { api_access: 'internal' } }]
        : [];
    case 'credential.revoked':
      return credential?.revoked === false ? [{ type: event.type, entity, data: {} }] : [];
    case 'credential.rotated': {
      // Every earlier secret ends when the first rotation said so.
      const first = same.find((one) => one.type === event.type) ?? event;
      const until = Math.min(first.data.previous_valid_until_ms, event.data.previous_valid_until_ms);
      const data = { secret_hash: event.data.secret_hash, previous_valid_until_ms: until };
      return credential?.revoked === false ? [{ type: event.type, entity, data }] : [];
    }
    case 'invitation.used':
    case 'invitation.revoked': {
      const invitation = views.admission().invitations.find(({ id }) => id === entity);
      const isOpen = invitation?.revoked === false && invitation.used_by === undefined;
      return isOpen ? [{ type: 'invitation.revoked', entity, data: {} }] : [];
    }
    case 'admission.closed':
      return views.admission().closures.length === 0 ? [{ type: event.type, entity, data: {} }] : [];
    case 'site.layout_set': {
      const { layout } = views.sites();
      return layout?.branches_reach === 'all'
        ? [{ type: event.type, entity, data: { hub_id: layout.hub_id, branches_reach: 'hub' } }]
        : [];
    }
    case 'site.direct_paths_set':
      return views.sites().layout?.direct_paths ? [{ type: event.type, entity, data: event.data }] : [];
    case 'service.updated':
      return views.services.get(entity as ServiceId)?.on_failure === 'direct'
        ? [{ type: event.type, entity, data: { on_failure: 'reject' } }]
        : [];
    case 'service.lock_set': {
      const service = views.services.get(entity as ServiceId);
      return service !== undefined && !service.locked ? [{ type: event.type, entity, data: event.data }] : [];
    }
    default:
      return [];
  }
}

/** The events that bring the restrictions into force again. Those that are in force, or concern nothing known, need none. */
export function decideRepeats(
  views: Views,
  restrictions: readonly AnyEvent[],
  context: DecisionContext,
): readonly AnyNewEvent[] {
  const byEntity = Map.groupBy(restrictions, ({ entity }) => entity);
  const latest = new Map(restrictions.map((event) => [`${event.type} ${event.entity}`, event]));
  const events = [...latest.values()].flatMap((event) =>
    repeat(views, event, byEntity.get(event.entity) ?? [], context),
  );
  const roles = views.roles();
  const signed = { origin: context.localPeer, seq: roles.lastSeqOf(context.localPeer) + 1 };
  // A removal revokes credentials too. A limited host repeats only what it may change.
  const distinct = new Map(events.map((event) => [`${event.type} ${event.entity}`, event]));
  return [
    ...distinct.values(),
    ...repeatedRoutes(views, restrictions),
    ...repeatedRules(views, restrictions),
  ].filter((event) => !roles.ignores({ ...event, ...signed }));
}
