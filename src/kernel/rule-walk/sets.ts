/** Looks a partly known key up in a set. Pure. */
import type { NftDataType, NftElement, NftSet, NftTable } from '../contract.ts';
import { keyLayout } from '../nft/data-types.ts';
import { type Bits, hexOf, highest, isKnown, lowest, type Truth } from './bits.ts';
import type { Host } from './host.ts';

const NFT_SET_INTERVAL = 4;

export interface Found {
  readonly matches: Truth;
  /** The elements that may match; undefined if they cannot be known. */
  readonly elements?: readonly NftElement[];
}

/** The first place in the sorted elements whose key is above this one. */
function placeAfter(elements: readonly NftElement[], key: string): number {
  let [from, to] = [0, elements.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if ((elements[middle]?.key ?? '') <= key) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** For all keys between two. `key!` is the first key after an interval, `key-end` a range, and `!` the catch-all. */
function findBetween({ elements, flags = 0 }: NftSet, low: string, high: string): Found {
  if (elements[0]?.key === '!') return { matches: true, elements };
  if (elements.at(-1)?.key.includes('-')) return { matches: 'varies', elements };
  const [from, to] = [placeAfter(elements, `${low}!`), placeAfter(elements, `${high}!`)];
  const isInterval = (flags & NFT_SET_INTERVAL) !== 0;
  // An interval may begin at the very key where another ends.
  const bound = isInterval ? elements[from - 1]?.key.replace('!', '') : low;
  const first = elements.slice(Math.max(from - 2, 0), from).filter(({ key }) => key === bound);
  const found = first.concat(elements.slice(from, to).filter(({ key }) => !key.endsWith('!')));
  return { matches: found.length > 0 && ((isInterval && from === to) || 'varies'), elements: found };
}

/** The key is at the start of `registers`. One that varies needs a table that was read with its elements. */
export function find(host: Host, table: NftTable, name: string, registers: Bits): Found {
  const set = table.sets.find((one) => one.name === name);
  if (set === undefined) return { matches: 'unknown' };
  const key = registers.slice(
    0,
    8 * (set.keyLength ?? keyLayout(set.keyTypes as readonly NftDataType[]).length),
  );
  if (key.includes('?')) return { matches: 'unknown' };
  if (!isKnown(key)) return findBetween(set, hexOf(lowest(key)), hexOf(highest(key)));
  const element = host.element(table, name, hexOf(key));
  if (element === 'unknown') return { matches: 'unknown' };
  return { matches: element !== undefined, elements: element ? [element] : [] };
}
