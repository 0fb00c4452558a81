/**
 * The numbers of peers and services in this host's kernel. Marks, routing tables and the names of devices are made of them, and conntrack
 * keeps those marks for as long as a flow runs. So a number stays with its owner, even if two ids have the same hash. Pure.
 */
import { hash } from 'node:crypto';
import type { PeerId, ServiceId } from '../../src/vocabulary/brand.ts';
import { MOST_UPLINKS } from '../../src/vocabulary/net/uplinks.ts';
import type { Views } from '../views.ts';
import { BEFORE_UPLINKS, DIAL_NUMBER, NUMBER_MASK } from './marks.ts';
import { exitsOf, type Relevant } from './relevant.ts';

export interface KernelNumbers {
  readonly peers: ReadonlyMap<PeerId, number>;
  readonly services: ReadonlyMap<ServiceId, number>;
}

export const NO_NUMBERS: KernelNumbers = { peers: new Map(), services: new Map() };

const RESERVED = [DIAL_NUMBER, ...Array.from({ length: MOST_UPLINKS }, (_, at) => BEFORE_UPLINKS + at + 1)];

/**
 * Adds the ids that `held` lacks. Each gets the first free number from its SHA-256 on, and none gets 0. Agents up to 1.10 hold no
 * numbers and compute the same from nothing, so neither the hash nor the order may change.
 */
export function assignNumbers<Id extends string>(
  ids: Iterable<Id>,
  held: ReadonlyMap<Id, number> = new Map(),
): ReadonlyMap<Id, number> {
  const numbers = new Map(held);
  const taken = new Set([...RESERVED, ...held.values()]);
  for (const id of [...ids].sort()) {
    if (numbers.has(id)) continue;
    let number = (Number.parseInt(hash('sha256', id, 'hex').slice(0, 8), 16) % NUMBER_MASK) + 1;
    while (taken.has(number)) number = (number % NUMBER_MASK) + 1;
    taken.add(number);
    numbers.set(id, number);
  }
  return numbers;
}

/** Returns `held` itself if nothing has changed. A newcomer cannot get a number that is freed in the same step: its device still exists. */
function renew<Id extends string>(
  held: ReadonlyMap<Id, number>,
  needed: ReadonlySet<Id>,
  exists: (id: Id) => boolean,
): ReadonlyMap<Id, number> {
  const all = assignNumbers(needed, held);
  const kept = [...all].filter(([id]) => needed.has(id) || exists(id));
  return all.size === held.size && kept.length === held.size ? held : new Map(kept);
}

/** A peer gets its number with its first tunnel, and keeps it until it leaves the cluster. A service keeps its number until it is deleted. */
export function renewNumbers(
  views: Views,
  { entries, exits, refusing }: Relevant,
  held: KernelNumbers,
): KernelNumbers {
  const partners = [
    ...entries.flatMap((service) => exitsOf(views, service)),
    ...exits.map((service) => service.source_peer_id),
  ];
  const peers = renew(held.peers, new Set(partners), (id) =>
    ['member', 'set_aside'].includes(views.peers.get(id)?.membership ?? ''),
  );
  const services = renew(
    held.services,
    new Set([...entries, ...exits, ...refusing].map(({ id }) => id)),
    (id) => views.services.get(id) !== undefined,
  );
  return peers === held.peers && services === held.services ? held : { peers, services };
}
