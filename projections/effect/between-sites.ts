/** Sums up between which sites the traffic changes, because one new site of 500 makes a thousand changes. Pure. */
import type { BetweenSites, EffectKind, Fate } from '../../src/vocabulary/effect.ts';

export interface SiteTally {
  note(kind: EffectKind, entry: string, fates: readonly [before: Fate, after: Fate], isToSite: boolean): void;
  /** Without the kinds that also change other traffic. */
  result(): readonly BetweenSites[];
}

const lastExitOf = ({ hops }: Fate): string | undefined => hops.at(-1)?.exits[0]?.id;

/** @param sites the names of the sites, by gateway */
export function tallySites(sites: ReadonlyMap<string, string | undefined>): SiteTally {
  type Site = string | undefined;
  const kinds = new Map<EffectKind, { readonly all: Set<Site>; common: readonly Site[] }>();
  return {
    note(kind, entry, [before, after], isToSite) {
      const exit = isToSite ? (lastExitOf(after) ?? lastExitOf(before)) : undefined;
      const ends = [entry, exit ?? ''].map((id) => sites.get(id));
      const tally = kinds.getOrInsert(kind, { all: new Set(), common: ends });
      for (const site of ends) tally.all.add(site);
      tally.common = tally.common.filter((site) => ends.includes(site));
    },
    result: () =>
      [...kinds].flatMap(([kind, { all, common }]) =>
        all.has(undefined) ? [] : { kind, site_count: all.size, common_site: common[0] ?? null },
      ),
  };
}
