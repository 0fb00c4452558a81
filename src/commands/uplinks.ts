import type { AnyNewEvent } from '../../events/envelope.ts';
import type { PeerView } from '../../projections/views.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import {
  canonicalIp,
  canonicalUplink,
  type Declared,
  faultOfUplinks,
  MOST_UPLINK_ADDRESSES,
  UPLINK_FIELDS,
  uplinksOf,
} from '../vocabulary/net/uplinks.ts';
import type { Decision } from './decision.ts';
import { sameValue } from './same-value.ts';

/** An absent list stays as it is, and an empty one is cleared. */
export function uplinkEvents(peer: PeerView, command: Declared): readonly AnyNewEvent[] {
  const listOf = (field: keyof Declared) => (command[field] ?? peer[field] ?? []).map(canonicalUplink);
  const data = { uplinks: listOf('uplinks'), standby_uplinks: listOf('standby_uplinks') };
  if (UPLINK_FIELDS.every((field) => sameValue(data[field], peer[field] ?? []))) return [];
  const found = faultOfUplinks(data);
  if (found !== undefined)
    throw new ArcticError('INVALID_REQUEST', `cannot set the uplinks of peer ${peer.name}: ${found.fault}.`, [
      { pointer: `/${found.field}`, message: 'is invalid' },
    ]);
  return [{ type: 'peer.uplinks_set', entity: peer.id, data }];
}

/** Announces the IP addresses of this peer's uplinks, best first. No event if the cluster knows the same ones, in any order. */
export function decideAnnounceUplinks(
  self: PeerView,
  addresses: Readonly<Record<string, readonly string[]>>,
): Decision<null> {
  const found = new Map(Object.entries(addresses));
  const now = uplinksOf(self).map(({ name }) => {
    const ips = new Set(found.get(name)?.flatMap((ip) => canonicalIp(ip) ?? []));
    return [name, [...ips].slice(0, MOST_UPLINK_ADDRESSES)] as [string, string[]];
  });
  const isKnown = now.every(([name, ips]) =>
    sameValue(ips.toSorted(), self.uplink_addresses?.[name]?.toSorted() ?? []),
  );
  const data = { uplink_addresses: Object.fromEntries(now) };
  return { events: isKnown ? [] : [{ type: 'peer.uplinks_announced', entity: self.id, data }], result: null };
}
