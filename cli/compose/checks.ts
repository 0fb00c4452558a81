/** The checks that the peers, sites and services of a file share. */
import { MOST_IN_REACH } from '../../events/catalogue/role.ts';
import { checkNetwork } from '../../src/vocabulary/net/cidr.ts';
import type { Range } from './diagnostic.ts';
import type { Placed } from './reader.ts';

/** Collects faults; answers undefined, so that a check can refuse and end in one line. A costly message is a function. */
export type Refuse = (at: Range, message: string | (() => string)) => undefined;

/** Refuses the second of two that share a key. */
export function refuseTwice(
  seen: Map<string, string>,
  key: string,
  holder: string,
  at: Range,
  message: (first: string) => string,
  refuse: Refuse,
): void {
  const first = seen.get(key);
  if (first === undefined || key === '') seen.set(key, holder);
  else refuse(at, message(first));
}

/** In canonical form, sorted. */
export function checkNetworks(
  { value, at }: Placed<readonly string[]>,
  what: string,
  refuse: Refuse,
): readonly string[] {
  if (value.length > MOST_IN_REACH) refuse(at, `${what} has at most ${MOST_IN_REACH} networks`);
  const networks = value.flatMap((text) => {
    const checked = checkNetwork(text);
    if ('cidr' in checked) return checked.cidr;
    refuse(at, checked.fault);
    return [];
  });
  return [...new Set(networks)].sort();
}
