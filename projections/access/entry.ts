/** The policy for the clients of one entry, applied to sets of flows. Pure. */

import type { Work } from '../../src/scheduling/slices.ts';
import type { SiteId } from '../../src/vocabulary/brand.ts';
import type { Bits } from '../../src/vocabulary/net/cidr.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { nests } from '../effect/box.ts';
import { BoxIndex } from '../effect/box-index.ts';
import { inside, outside, type Region, regionOf } from '../effect/region.ts';
import type { SitesView } from '../views.ts';
import { bitsOfAll, type RuleBox, ruleBoxes, type SourcesOf } from './boxes.ts';
import { endsIn } from './ends.ts';
import { TO_SITES } from './internet.ts';
import type { AccessPolicy, PolicyRule } from './policy.ts';

export interface EntryPolicy {
  readonly policy: AccessPolicy;
  readonly sourcesOf: SourcesOf;
}

const ANY: readonly Bits[] = ['4', '6'];
const listed = new WeakMap<AccessPolicy, ReturnType<typeof networkIndex>>();

/** No client of a site has an address of another site. So a rule for this site matches any source, and one for another site none. */
export function entryPolicy(policy: AccessPolicy, sites: SitesView, site: SiteId | undefined): EntryPolicy {
  if (site === undefined) return { policy, sourcesOf: ({ sources }) => bitsOfAll(sources) };
  const known = new Map<PolicyRule, readonly Bits[]>();
  function possible({ sources }: PolicyRule): readonly Bits[] {
    const index = listed.get(policy) ?? networkIndex(policy.listed);
    listed.set(policy, index);
    const own = bitsOfAll(endsIn(sites).networksOf([site as SiteId]));
    return bitsOfAll(sources).filter(
      (bits, at) => own.some((one) => nests(one, bits)) || !index.covers(sources[at] as string),
    );
  }
  return {
    policy,
    sourcesOf(rule) {
      const sources = known.get(rule) ?? (rule.origins.includes(site) ? ANY : possible(rule));
      known.set(rule, sources);
      return sources;
    },
  };
}

export interface Decided {
  readonly region: Region;
  /** Undefined if no `deny` matches. An `allow` is named only where it overrides one. */
  readonly rule: PolicyRule | undefined;
}

/** Gives each box its flows that no earlier box has. @param region only the flows of this */
export function* shares(boxes: readonly RuleBox[], region?: Region) {
  const index = new BoxIndex(boxes.map((box, place) => ({ ...box, place })));
  const found: { readonly box: RuleBox; readonly region: Region }[] = [];
  for (const box of index.items) {
    yield;
    const within = region ? yield* inside(region, box) : regionOf(box);
    const earlier = within && (yield* index.overlapping(within.box)).filter(({ place }) => place < box.place);
    const own = within && (yield* outside(within, earlier ?? []));
    if (own !== undefined) found.push({ box, region: own });
  }
  return found;
}

/** Divides a region by the rule that decides. */
export function* divide({ policy, sourcesOf }: EntryPolicy, whole: Region): Work<readonly Decided[]> {
  const boxes = policy.rules.length === 0 ? [] : yield* ruleBoxes(policy, whole.box, sourcesOf);
  const denies = boxes.filter(({ rule }) => rule.action === 'deny');
  const allows = new BoxIndex(boxes.filter(({ rule }) => rule.action === 'allow'));
  const free = yield* outside(whole, denies);
  const parts: Decided[] = free === undefined ? [] : [{ region: free, rule: undefined }];
  for (const { box: deny, region } of yield* shares(denies, whole)) {
    const overriding = (yield* allows.overlapping(region.box))
      .filter(({ rank }) => rank < deny.rank)
      .sort((a, b) => a.rank - b.rank);
    for (const one of yield* shares(overriding, region))
      parts.push({ region: one.region, rule: one.box.rule.key === TO_SITES ? undefined : one.box.rule });
    const denied = yield* outside(region, overriding);
    if (denied !== undefined) parts.push({ region: denied, rule: deny.rule });
  }
  return parts;
}
