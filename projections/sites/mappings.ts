/**
 * The mapped networks of sites. A site's `networks` have only the seen prefixes, and `mapped_networks` gives their real ones. Pure.
 *
 * A site that connects a real network under its own prefix too has a *second prefix*. Only the sites that cannot address the first one use it.
 */
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { checkMapping, imageOf, type Mapping, mappingText } from '../../src/vocabulary/net/mapping.ts';
import { isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';

interface Site {
  readonly networks: readonly string[];
  readonly mapped_networks?: readonly string[] | undefined;
}

export interface SiteMapping extends Mapping {
  readonly isSecond: boolean;
}

/** A prefix that has left the site maps nothing, also after concurrent changes. */
export function mappingsOf(site: Site | undefined): readonly SiteMapping[] {
  if (site?.mapped_networks === undefined) return [];
  const all = site.mapped_networks
    .map(checkMapping)
    .flatMap((one) =>
      'real' in one && one.real !== one.seen && site.networks.includes(one.seen) ? one : [],
    );
  const plain = site.networks.filter((cidr) => !all.some(({ seen }) => seen === cidr));
  return all.map((one) => ({ ...one, isSecond: plain.some((cidr) => isWithin(one.real, cidr)) }));
}

/** The real networks that no other site sees. The site's hosts take these addresses for their neighbors', so they reach no other site there. */
export const hiddenNetworks = (site: Site | undefined): readonly Cidr[] =>
  mappingsOf(site).flatMap(({ real, isSecond }) => (isSecond ? [] : real));

/** The result tells whether a network lies in the site's hidden ones. */
export function hiddenAt(site: Site | undefined): (cidr: string) => boolean {
  const hidden = hiddenNetworks(site);
  return (cidr) => hidden.some((real) => isWithin(cidr, real));
}

export const secondPrefixes = (site: Site | undefined): readonly Mapping[] =>
  mappingsOf(site).filter(({ isSecond }) => isSecond);

/** The sites that use a second prefix of this real network. */
export const viewersOf = <One extends Site>(sites: readonly One[], real: Cidr): readonly One[] =>
  sites.filter((site) => hiddenNetworks(site).some((cidr) => overlaps(cidr, real)));

/** The parts of `far`'s networks that the hosts of `site` cannot address, and that have no second prefix. */
export function unaddressed(site: Site, far: Site): readonly Cidr[] {
  const seconds = secondPrefixes(far);
  return hiddenNetworks(site)
    .flatMap((real) => far.networks.flatMap((cidr) => imageOf(cidr, real, real) ?? []))
    .filter((cidr) => !seconds.some(({ real }) => isWithin(cidr, real)));
}

/** The networks as `--networks` takes them. */
export function spelledNetworks(site: Site): readonly string[] {
  const spelled = new Map<string, string>(mappingsOf(site).map((one) => [one.seen, mappingText(one)]));
  return site.networks.map((cidr) => spelled.get(cidr) ?? cidr);
}

/** Why the mappings of a site cannot hold together. */
export function mappingFault(site: Site): string | undefined {
  const all = mappingsOf(site);
  for (const one of all) {
    const others = all.filter((other) => other !== one);
    const twice = others.find(({ real, seen }) => overlaps(real, one.real) || overlaps(seen, one.seen));
    if (twice)
      return `${mappingText(one)} overlaps ${mappingText(twice)}. Map each network once, and to a prefix of its own.`;
    const own = [
      ...all.map(({ real }) => real),
      ...site.networks.filter((cidr) => cidr !== one.seen && isWithin(cidr, one.seen)),
    ].find((cidr) => overlaps(cidr, one.seen));
    if (own)
      return `${one.seen} overlaps ${own}, which this site has too. Map ${one.real} to an unused prefix.`;
  }
  for (const { real, isSecond } of all) {
    const part = isSecond ? undefined : site.networks.find((cidr) => overlaps(cidr, real));
    if (part) return `${part} is a part of ${real}, which is mapped. Leave ${part} out.`;
  }
  return undefined;
}
