/** The steps that change access rules. Pure. */
import type { AccessChange } from './plan.ts';
import type { RuleSpec } from './spec.ts';

export type AccessStep =
  | { readonly kind: 'add rule'; readonly name: string; readonly rule: RuleSpec }
  | { readonly kind: 'delete rule'; readonly name: string; readonly key: string };

const stepsOf = ({ name, before, after }: AccessChange): readonly AccessStep[] => [
  ...(before ? [{ kind: 'delete rule', name, key: before.key } as const] : []),
  ...(after ? [{ kind: 'add rule', name, rule: after } as const] : []),
];

const givesAccess = ({ before, after }: AccessChange): boolean =>
  after ? after.action === 'allow' : before?.action !== 'allow';

/**
 * A rule is deleted before a site that it names, because the agent would rewrite it. The others follow the sites. Those that take
 * access away come first, in case the plan needs several transactions.
 */
export function accessSteps(changes: readonly AccessChange[], deletedSites: readonly string[]) {
  const isEarly = ({ before }: AccessChange): boolean =>
    before !== undefined && [...before.from, ...before.to].some((end) => deletedSites.includes(end));
  const late = changes.filter((one) => !isEarly(one));
  return {
    early: changes.filter(isEarly).flatMap(stepsOf),
    late: late.toSorted((a, b) => Number(givesAccess(a)) - Number(givesAccess(b))).flatMap(stepsOf),
  };
}
