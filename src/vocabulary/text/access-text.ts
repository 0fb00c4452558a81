/** Access rules in words. */

import { type AccessAction, BRANCHES_APART, groupNameOf, INTERNET_ONLY } from '../access.ts';
import { type AnyChoice, choiceSuffix } from '../net/route-choice.ts';
import { utcText } from '../time/moment.ts';

export interface WordedRule extends Pick<AnyChoice, 'protocol' | 'ports'> {
  readonly action: AccessAction;
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly log_only?: boolean | undefined;
  readonly expires_at?: string | undefined;
}

/** A single address loses its prefix length, and a group has only its name. */
export const endText = (end: string): string =>
  groupNameOf(end) ?? end.replace(/^([\d.]+)\/32$|^([\da-f:]+)\/128$/, '$1$2');

/** `deny paris, lyon -> 10.2.0.9 (TCP 443)`. */
export function ruleText(
  { action, from, to, protocol, ports, log_only, expires_at }: WordedRule,
  nameOf: (id: string) => string | undefined = () => undefined,
): string {
  const side = (ends: readonly string[]): string =>
    ends.map((end) => (end.startsWith('site_') && nameOf(end)) || endText(end)).join(', ');
  const limits = `${log_only ? ', log only' : ''}${expires_at ? `, until ${utcText(expires_at)}` : ''}`;
  return `${action} ${side(from)} -> ${side(to)}${choiceSuffix({ protocol, ports })}${limits}`;
}

/** The same for a rule of an answer. */
export const namedRuleText = (
  rule: WordedRule & { readonly from_names: readonly string[]; readonly to_names: readonly string[] },
): string => ruleText({ ...rule, from: rule.from_names, to: rule.to_names });

/** `access rule 3`, or `access rules 3, 4`. Long lists are cut. */
export function ruleNumbersText(numbers: readonly number[]): string {
  const more = numbers.length > 10 ? ` and ${numbers.length - 10} more` : '';
  return `access rule${numbers.length === 1 ? '' : 's'} ${numbers.slice(0, 10).join(', ')}${more}`;
}

/** Why traffic is rejected. */
export function denialText({ id, key }: { readonly id: number | null; readonly key: string }): string {
  if (key === BRANCHES_APART) return 'branches reach only the hub';
  if (key === INTERNET_ONLY) return 'no site has this private address';
  return id === null ? 'denied by a new access rule' : `denied by access rule ${id}`;
}

const PROTOCOL_NAMES: Readonly<Record<number, string>> = { 1: 'ICMP', 6: 'TCP', 17: 'UDP', 58: 'ICMP' };

/** The columns of an entry of the access log. */
export function refusalTexts(entry: {
  readonly client: string;
  readonly client_site: string | null;
  readonly server: string | null;
  readonly server_site: string | null;
  readonly protocol: number | null;
  readonly port: number | null;
  readonly rule_id: number | null;
  readonly rule: string;
}) {
  const { client, client_site, server, server_site, protocol, port, rule_id, rule } = entry;
  const at = (address: string, site: string | null) => (site ? `${address} (${site})` : address);
  return {
    from: at(client, client_site),
    to: server === null ? 'other servers or ports' : at(server, server_site),
    traffic:
      protocol === null
        ? '-'
        : [PROTOCOL_NAMES[protocol] ?? `protocol ${protocol}`, port ?? []].flat().join(' '),
    rule: [rule_id ?? [], rule].flat().join(' '),
  };
}
