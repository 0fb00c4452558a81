import type { PolicyRule } from '../contract.ts';

const TABLE_NAMES: Readonly<Record<number, string>> = { 253: 'default', 254: 'main', 255: 'local' };
const WHOLE_MARK = 0xffff_ffff;

/** The whole rule, as `ip` lists it: `ip -6 rule '90: not from all fwmark 0xca6c lookup 51820'`. */
export function ruleText(rule: PolicyRule): string {
  const { family, priority, inverted, source, destination, fwmark, fwmask, iif, goto, table } = rule;
  const { selectors = [], action, suffix } = rule.words ?? {};
  const mask = fwmask === undefined || fwmask === WHOLE_MARK ? '' : `/0x${fwmask.toString(16)}`;
  const words = [
    inverted && 'not',
    `from ${source ?? 'all'}`,
    destination && `to ${destination}`,
    (fwmark ?? fwmask) !== undefined && `fwmark 0x${(fwmark ?? 0).toString(16)}${mask}`,
    iif && `iif ${iif}`,
    ...selectors,
    action ?? (goto === undefined ? `lookup ${TABLE_NAMES[table] ?? table}` : `goto ${goto}`),
    suffix,
  ];
  return `ip ${family === 'ipv6' ? '-6 ' : ''}rule '${priority}: ${words.filter(Boolean).join(' ')}'`;
}
