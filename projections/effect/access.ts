/** The part of an effect that the access rules decide. Pure. */

import type { Work } from '../../src/scheduling/slices.ts';
import type { AccessTerms } from '../../src/vocabulary/access.ts';
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { Fate } from '../../src/vocabulary/effect.ts';
import { type RuleBox, targetsOf, withSources } from '../access/boxes.ts';
import { divide, type EntryPolicy, entryPolicy } from '../access/entry.ts';
import { type AccessPolicy, type PolicyInput, type PolicyRule, policyOf } from '../access/policy.ts';
import { uplinkPolicy } from '../access/uplink.ts';
import type { Region } from './region.ts';

export interface NumberedRule extends AccessTerms {
  readonly key: string;
  /** Null for a rule that is only planned. */
  readonly id: number | null;
}

export interface EntryAccess extends EntryPolicy {
  readonly site: string | undefined;
  /** For the flows that leave on the site's own uplink. */
  readonly uplink?: EntryPolicy | undefined;
  numberOf(key: string): number | null;
}

/** Undefined for every entry if there is no rule. */
export function accessAt(input: PolicyInput & { readonly rules: readonly NumberedRule[] }) {
  const policy = policyOf(input);
  const enforced = { ...input, rules: input.rules.filter(({ log_only }) => !log_only) };
  const numbers = new Map(input.rules.map(({ key, id }: NumberedRule) => [key, id]));
  return (entry: PeerId): EntryAccess | undefined => {
    if (policy.rules.length === 0) return undefined;
    const site = input.sites.all.find(({ gateways }) => gateways.includes(entry))?.id;
    const outbound = uplinkPolicy(enforced, site)?.outbound;
    const uplink = outbound && entryPolicy({ ...outbound, listed: policy.listed }, input.sites, site);
    return {
      ...entryPolicy(policy, input.sites, site),
      site,
      uplink,
      numberOf: (key) => numbers.get(key) ?? null,
    };
  };
}

const texts = new WeakMap<AccessPolicy, ReadonlyMap<string, PolicyRule>>();

function byText(policy: AccessPolicy | undefined): ReadonlyMap<string, PolicyRule> {
  if (policy === undefined) return new Map();
  const known = texts.get(policy) ?? new Map(policy.rules.map((rule) => [JSON.stringify(rule), rule]));
  texts.set(policy, known);
  return known;
}

/** Only the flows of these boxes can be decided otherwise in the other state. */
export function changedBoxes(
  before: EntryAccess | undefined,
  after: EntryAccess | undefined,
): readonly RuleBox[] {
  const only = (own: EntryAccess | undefined, other: EntryAccess | undefined) => {
    if (own === undefined) return [];
    const others = byText(own.site === other?.site ? other?.policy : undefined);
    return [...byText(own.policy)]
      .flatMap(([text, rule]) => (others.has(text) ? [] : targetsOf(rule)))
      .flatMap((target) => withSources(target, own.sourcesOf));
  };
  return [...only(before, after), ...only(after, before)];
}

/** Divides flows with one fate by the routes into those that pass and those that the entry denies. */
export function* underRules(
  access: EntryAccess | undefined,
  region: Region,
  fate: Fate,
): Work<readonly (readonly [Region, Fate])[]> {
  const rules = fate.hops.length > 0 ? access : fate.outcome === 'refused' ? undefined : access?.uplink;
  if (access === undefined || rules === undefined) return [[region, fate]];
  const parts = yield* divide(rules, region);
  if (parts.every(({ rule }) => rule?.action !== 'deny')) return [[region, fate]];
  return parts.map(({ region: part, rule }) => {
    if (rule?.action !== 'deny') return [part, fate];
    const denied_by = { id: access.numberOf(rule.key), key: rule.key };
    return [part, { outcome: 'refused', hops: fate.hops.slice(0, 1), denied_by }];
  });
}
