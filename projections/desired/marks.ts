import { hash } from 'node:crypto';
import type { ServiceId } from '../../events/brand.ts';
import { MARK } from './contract.ts';
import type { Relevant } from './relevant.ts';

/** Numbers from 1: a mark without one names nobody. */
const SPACE = MARK.numberMask;

/**
 * A number for each id, from its SHA-256; where two meet, linear probing in id order, which is that of their creation. So an id
 * has the same number after a restart and when others are added.
 */
export function assignNumbers<Id extends string>(ids: Iterable<Id>): ReadonlyMap<Id, number> {
  const numbers = new Map<Id, number>();
  const taken = new Set<number>();
  for (const id of [...ids].sort()) {
    let slot = Number.parseInt(hash('sha256', id, 'hex').slice(0, 8), 16) % SPACE;
    while (taken.has(slot)) slot = (slot + 1) % SPACE;
    taken.add(slot);
    numbers.set(id, slot + 1);
  }
  return numbers;
}

/** `kind` (a constant of MARK) with the number in its low bits, as the unsigned value the kernel shows. */
export const markOf = (kind: number, number: number): number => (kind | number) >>> 0;

export type ServiceMarks = ReadonlyMap<ServiceId, number>;

/** The mark of each service this host takes part in. */
export const serviceMarks = ({ entries, exits, refusing }: Relevant): ServiceMarks => {
  const numbers = assignNumbers([...entries, ...exits, ...refusing].map((service) => service.id));
  return new Map([...numbers].map(([id, number]) => [id, markOf(MARK.service, number)]));
};
