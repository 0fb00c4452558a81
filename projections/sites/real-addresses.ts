/** Rules and routes never meet the real addresses of a mapped network. This finds the seen addresses that they must name instead. Pure. */
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { imageOf, type Mapping } from '../../src/vocabulary/net/mapping.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { endText } from '../../src/vocabulary/text/access-text.ts';
import { memoEach } from '../desired/memo.ts';
import { mappingsOf } from './mappings.ts';

type Site = NonNullable<Parameters<typeof mappingsOf>[0]> & { readonly name: string };

export interface SeenAddresses {
  readonly site: string;
  readonly cidr: Cidr;
}

/** More would hide the rest of a message. */
const MAX_NAMED = 3;

const indexOf = memoEach((sites: readonly Site[]) => {
  const mappings = sites.flatMap((site) => mappingsOf(site).map((one) => ({ ...one, site: site.name })));
  return {
    mappings,
    reals: networkIndex(mappings.map(({ real }) => real)),
    connected: networkIndex(mappings.length === 0 ? [] : sites.flatMap(({ networks }) => networks)),
  };
});

/** Empty if a site connects any address of the network as it is. */
export function seenInstead(sites: readonly Site[], cidr: string): readonly SeenAddresses[] {
  const { mappings, reals, connected } = indexOf(sites);
  if (!reals.overlaps(cidr) || connected.overlaps(cidr)) return [];
  return mappings.flatMap(({ site, real, seen }) => {
    const image = imageOf(cidr, real, seen);
    return image ? { site, cidr: image } : [];
  });
}

/** A network that is not mapped is seen under its real prefix. */
function firstPrefixes(site: Site): readonly Mapping[] {
  const mappings = mappingsOf(site);
  return (site.networks as readonly Cidr[]).flatMap((cidr) => {
    const mapping = mappings.find(({ seen }) => seen === cidr);
    return mapping?.isSecond ? [] : (mapping ?? { real: cidr, seen: cidr });
  });
}

/** The addresses under which the other sites see a site's hosts in `cidr` after a change of that site. */
export function seenAfter(before: Site, after: Site, cidr: string): readonly Cidr[] {
  const reals = firstPrefixes(before).flatMap(({ real, seen }) => imageOf(cidr, seen, real) ?? []);
  return firstPrefixes(after).flatMap(({ real, seen }) =>
    reals.flatMap((one) => imageOf(one, real, seen) ?? []),
  );
}

/** `10.201.1.20 for shop1, or 10.201.3.20 for shop3`. */
export function seenText(all: readonly SeenAddresses[]): string {
  const named = all.slice(0, MAX_NAMED).map(({ site, cidr }) => `${endText(cidr)} for ${site}`);
  return [...named, ...(all.length > MAX_NAMED ? ["another prefix of 'arctic sites list'"] : [])].join(
    ', or ',
  );
}
