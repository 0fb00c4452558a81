import { hash } from 'node:crypto';
import type { ServiceId } from '../../events/brand.ts';
import { MOST_UPLINKS } from '../../events/net/uplinks.ts';
import type { Relevant } from './relevant.ts';

/** The kinds of marks that carry the number of a service, a peer or an uplink. src/rules/state.ts has all kinds. */
export const NUMBERED = { service: 0x4100_0000, tunnel: 0x4120_0000, own: 0x41f0_0000 } as const;
export const NUMBER_MASK = 0x3fff;
/** It names the exit's dials (`kDialBit` of the relay), so no service has it. */
export const DIAL_NUMBER = 0x2000;

/** Numbers from 1: a mark without one names nobody. */
const SPACE = NUMBER_MASK;
/** The numbers after this one name uplinks. A socket that a service has accepted must not have the mark of one. */
const BEFORE_UPLINKS = 0x3ff0;

/**
 * A number for each id, from its SHA-256; where two meet, linear probing in id order, which is that of their creation. So an id
 * has the same number after a restart and when others are added.
 */
export function assignNumbers<Id extends string>(ids: Iterable<Id>): ReadonlyMap<Id, number> {
  const numbers = new Map<Id, number>();
  const taken = new Set(Array.from({ length: MOST_UPLINKS }, (_, at) => BEFORE_UPLINKS + at));
  taken.add(DIAL_NUMBER - 1);
  for (const id of [...ids].sort()) {
    let slot = Number.parseInt(hash('sha256', id, 'hex').slice(0, 8), 16) % SPACE;
    while (taken.has(slot)) slot = (slot + 1) % SPACE;
    taken.add(slot);
    numbers.set(id, slot + 1);
  }
  return numbers;
}

/** `kind` (of NUMBERED) with the number in its low bits, as the unsigned value the kernel shows. */
export const markOf = (kind: number, number: number): number => (kind | number) >>> 0;

/** Sends a packet of the agent through this uplink. */
export const uplinkMark = (uplink: number): number =>
  uplink === 0 ? NUMBERED.own : markOf(NUMBERED.own, BEFORE_UPLINKS + uplink);

/** The routing table of an uplink has the number of its mark. */
export const UPLINK_TABLES = Array.from({ length: MOST_UPLINKS }, (_, at) => uplinkMark(at + 1));

export type ServiceMarks = ReadonlyMap<ServiceId, number>;

/** The mark of each service this host takes part in. */
export const serviceMarks = ({ entries, exits, refusing }: Relevant): ServiceMarks => {
  const numbers = assignNumbers([...entries, ...exits, ...refusing].map((service) => service.id));
  return new Map([...numbers].map(([id, number]) => [id, markOf(NUMBERED.service, number)]));
};
