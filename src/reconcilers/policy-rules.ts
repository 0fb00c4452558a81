import type { IpFamily, PolicyRule, RuleRequest } from '../kernel/contract.ts';
import type { Difference } from './contract.ts';
import { isOwnRule, isReleased } from './ownership.ts';

/** Priorities of our rules while nobody else's come first; both reconcilers have three in a row. */
export const PRIORITIES = { delivery: 92, tunnel: 95 } as const;
const LAST = PRIORITIES.tunnel + 1;
/** Further down we do not go: the kernel counts down to 0 for others, and behind that their order would be turned round. */
const LOWEST = 10;

/** A rule of another program that stands before the usual place of ours. */
export const comesEarly = (rule: PolicyRule): boolean =>
  !isOwnRule(rule) && rule.priority > 0 && rule.priority <= LAST;

/**
 * By how much our rules have to stand before their own priorities to come before everybody else's: `ip rule add` without a
 * priority, as wg-quick and many scripts have it, puts a rule before all but that for local addresses, and so before ours.
 */
export function advanceOf(rules: readonly PolicyRule[]): number {
  const others = rules.filter(comesEarly).map(({ priority }) => priority);
  return Math.min(Math.max(0, LAST + 1 - Math.min(...others)), PRIORITIES.delivery - 1 - LOWEST);
}

/**
 * Two rules around those that lead marked packets somewhere. With src_valid_mark, which wg-quick needs, and for a firewall that
 * checks sources itself (firewalld), the way back to a packet's sender is looked up with the packet's mark, as if from `lo`:
 * ours would lead it to where the packet goes, and the packet would be dropped. So that question passes ours by and is answered
 * as for any packet. What this host sends is looked up as if from `lo` too: hence it has a mark of its own (MARK.sent).
 * The last one does nothing; its mark says whose it is.
 */
export const passSourceChecks = (
  family: IpFamily,
  priority: number,
  mark: Pick<RuleRequest, 'fwmark' | 'fwmask'>,
): readonly RuleRequest[] => [
  { family, priority: priority + 1, table: 0, ...mark },
  { family, priority: priority - 1, table: 0, goto: priority + 1, iif: 'lo', ...mark },
];

export const isSameRule = (there: PolicyRule, asked: RuleRequest): boolean =>
  !isReleased(there) &&
  there.family === asked.family &&
  there.priority === asked.priority &&
  there.table === asked.table &&
  there.goto === asked.goto &&
  there.fwmark === asked.fwmark &&
  there.fwmask === asked.fwmask &&
  there.iif === asked.iif &&
  there.source === asked.source &&
  there.sourcePort === asked.sourcePort &&
  there.destination === undefined;

/** Whether two rules differ in their position at most. */
const isSameElsewhere = (a: RuleRequest, b: RuleRequest): boolean =>
  a.family === b.family &&
  a.table === b.table &&
  (a.goto === undefined) === (b.goto === undefined) &&
  a.fwmark === b.fwmark &&
  a.iif === b.iif;

/** The rules to add and to delete. Rules of other programs are never deleted. */
export function planRules(wanted: readonly RuleRequest[], observed: readonly PolicyRule[]) {
  const left = new Set(observed);
  const byMark = Map.groupBy(observed, ({ fwmark }) => fwmark);
  const addRules = wanted.filter((rule) => {
    const found = byMark.get(rule.fwmark)?.find((one) => left.has(one) && isSameRule(one, rule));
    return found === undefined || !left.delete(found);
  });
  const deleteRules = [...left].filter(isOwnRule).map(toRuleRequest);
  const named = (
    rule: RuleRequest,
    counterparts: readonly RuleRequest[],
  ): Pick<Difference, 'item' | 'moves'> => ({
    item: describeRule(rule),
    ...(counterparts.some((other) => isSameElsewhere(rule, other)) ? { moves: true } : {}),
  });
  const differences: readonly Difference[] = [
    ...addRules.map((rule) => ({ ...named(rule, deleteRules), desired: 'present', observed: null })),
    ...deleteRules.map((rule) => ({ ...named(rule, addRules), desired: null, observed: 'present' })),
  ];
  return { addRules, deleteRules, differences };
}

/** Asks for what is there, to have it deleted. */
export function toRuleRequest(rule: PolicyRule): RuleRequest {
  const { family, priority, table, goto, fwmark, fwmask, source, sourcePort, iif, protocol } = rule;
  return {
    family,
    priority,
    table,
    protocol,
    ...(goto === undefined ? {} : { goto }),
    ...(fwmark === undefined ? {} : { fwmark }),
    ...(fwmask === undefined ? {} : { fwmask }),
    ...(source === undefined ? {} : { source }),
    ...(sourcePort === undefined ? {} : { sourcePort }),
    ...(iif === undefined ? {} : { iif }),
  };
}

/** As `ip rule` words it. */
export function describeRule(rule: RuleRequest): string {
  const { priority, family, source, sourcePort, iif, fwmark, fwmask, goto, table } = rule;
  const port = sourcePort === undefined ? '' : ` sport ${sourcePort}`;
  const from = source === undefined ? '' : ` from ${source}${port}`;
  const mark =
    fwmark === undefined ? '' : ` fwmark 0x${fwmark.toString(16)}/0x${(fwmask ?? 0xffff_ffff).toString(16)}`;
  const action = goto !== undefined ? `goto ${goto}` : table === 0 ? 'nop' : `lookup ${table}`;
  return `ip rule ${priority} ${family}${from}${iif === undefined ? '' : ` iif ${iif}`}${mark} ${action}`;
}
