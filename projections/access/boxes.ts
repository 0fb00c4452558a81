/** A policy as sets of flows. `decidingRule` asks for the rule of one flow, and this file for the flows of each rule. Pure. */

import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import { type Bits, bitsOf } from '../../src/vocabulary/net/cidr.ts';
import { type Box, nests, trafficOf } from '../effect/box.ts';
import { BoxIndex } from '../effect/box-index.ts';
import type { AccessPolicy, PolicyRule } from './policy.ts';

export interface RuleBox extends Box {
  readonly rule: PolicyRule;
  /** The rule's place in the policy. */
  readonly rank: number;
}

export type SourcesOf = (rule: PolicyRule) => readonly Bits[];

const parsed = new WeakMap<readonly string[], readonly Bits[]>();

/** Rules share their lists, so each list is parsed once. */
export function bitsOfAll(networks: readonly string[]): readonly Bits[] {
  const bits = parsed.get(networks) ?? networks.map(bitsOf);
  parsed.set(networks, bits);
  return bits;
}

/** One box for each destination, with any source. A box for each pair would make 4,096 of a single rule. */
export function targetsOf(rule: PolicyRule, rank = 0): readonly RuleBox[] {
  const traffic = trafficOf(rule, 'ipv4');
  return bitsOfAll(rule.destinations).map((dest) => ({ source: dest.charAt(0), dest, traffic, rule, rank }));
}

/** The boxes of a target for those sources of its rule that overlap `near`. */
export const withSources = (target: RuleBox, sourcesOf: SourcesOf, near = target.source): RuleBox[] =>
  sourcesOf(target.rule).flatMap((source) => (nests(source, near) ? { ...target, source } : []));

const indexes = new WeakMap<AccessPolicy, BoxIndex<RuleBox>>();

/** The boxes of the rules that overlap a box, in the order of the policy. */
export function* ruleBoxes(policy: AccessPolicy, box: Box, sourcesOf: SourcesOf): Work<readonly RuleBox[]> {
  const index = indexes.get(policy) ?? new BoxIndex(policy.rules.flatMap(targetsOf));
  indexes.set(policy, index);
  const found: RuleBox[] = [];
  yield* forEachOf(yield* index.overlapping(box), (one) =>
    found.push(...withSources(one, sourcesOf, box.source)),
  );
  return found.sort((a, b) => a.rank - b.rank);
}
