/** Checks the terms of a new access rule, and gives them their canonical form. */

import { checkReason } from '../../../events/explanation.ts';
import { groupNames } from '../../../projections/sites/groups.ts';
import type { Views } from '../../../projections/views.ts';
import {
  type AccessAction,
  type AccessEnd,
  type AccessTerms,
  groupNameOf,
  isAccessGroup,
  MAX_ACCESS_ENDS,
} from '../../vocabulary/access.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { checkAddresses } from '../../vocabulary/net/cidr.ts';
import type { AnyChoice } from '../../vocabulary/net/route-choice.ts';
import { endText } from '../../vocabulary/text/access-text.ts';
import { nearest } from '../../vocabulary/text/suggest.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { calendarSpan, durationOf } from '../../vocabulary/time/moment.ts';
import { takenCidr } from '../cidr.ts';
import { requireChoice } from '../route-choice.ts';
import { findSite, invalid } from '../sites/lookup.ts';
import { requireSeenEnds } from './real-addresses.ts';

/** As an operator writes it: sites have names, and an address needs no prefix length. */
export interface RuleSettings extends Pick<AnyChoice, 'protocol' | 'ports'> {
  readonly action: AccessAction;
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly log_only?: boolean | undefined;
  /** A time in UTC, or a duration from now. */
  readonly expires?: string | undefined;
  readonly reason?: string | null | undefined;
}

type Named = Pick<Views, 'sites'> & { readonly accessRules?: () => readonly AccessTerms[] };

/** A group whose last network has left stays known while a rule names it. */
const groupsIn = (views: Named): readonly string[] => [
  ...groupNames(views.sites().all),
  ...(views.accessRules?.() ?? []).flatMap(({ from, to }) =>
    [...from, ...to].flatMap((end) => groupNameOf(end) ?? []),
  ),
];

function requireEnd(views: Named, text: string, pointer: string): AccessEnd {
  const site = findSite(views, text);
  const read = checkAddresses(text);
  const name = groupNameOf(text) ?? text;
  const isGroup = read === undefined && groupsIn(views).includes(name);
  if (site !== undefined && (isAccessGroup(text) || isGroup || (read && 'cidr' in read)))
    throw invalid(
      pointer,
      `${JSON.stringify(text)} is ambiguous in an access rule, because a site has that name. First run: arctic sites update ${site.id} --name NAME`,
    );
  if (site !== undefined) return site.id;
  if (isAccessGroup(text)) return text;
  if (isGroup) return `group:${name}`;
  if (read !== undefined) return takenCidr(read, pointer);
  const similar = nearest(text, [
    ...views.sites().all.map((one) => one.name),
    ...groupsIn(views),
    'branches',
    'internet',
  ]);
  const message =
    `${JSON.stringify(text)} is no site, group or address. ` +
    (similar === undefined
      ? "Give a site or a group of 'arctic sites list', a network such as 10.1.5.0/24, an address, all, branches or internet."
      : `Did you mean ${similar}?`);
  throw new ArcticError('NOT_FOUND', message, [{ pointer, message }]);
}

/** A command line splits its lists at commas, also within the name of a site. */
function withWholeNames(views: Named, texts: readonly string[]): readonly string[] {
  const items = [...texts];
  for (const { name } of views.sites().all) {
    const parts = name.split(',').map((part) => part.trim().normalize());
    const at =
      parts.length < 2
        ? -1
        : items.findIndex((_, first) => parts.every((part, n) => items[first + n]?.normalize() === part));
    if (at >= 0) items.splice(at, parts.length, name);
  }
  return items;
}

function requireSide(views: Named, texts: readonly string[], side: 'from' | 'to'): readonly AccessEnd[] {
  const ends = [
    ...new Set(withWholeNames(views, texts).map((text, at) => requireEnd(views, text, `/${side}/${at}`))),
  ];
  if (ends.length === 0)
    throw invalid(`/${side}`, `the rule's '${side}' is empty. To match every address, give 'all'.`);
  if (ends.length > MAX_ACCESS_ENDS)
    throw invalid(
      `/${side}`,
      `the rule's '${side}' has ${ends.length} items, and the maximum is ${MAX_ACCESS_ENDS}. Add a second rule.`,
    );
  requireSeenEnds(views.sites(), ends, `/${side}`);
  return ends;
}

/** The year 10000 has no form in an event. */
const MAX_TIME = Date.UTC(9999, 0);

/** @param now undefined in a file, where a duration would mean another time in each run */
function requireExpiry(text: string, now: number | undefined): string {
  const duration = now === undefined ? undefined : durationOf(text.trim());
  const time = duration === undefined ? calendarSpan(text.trim())?.first : (now ?? 0) + duration;
  if (time !== undefined && time < MAX_TIME) return isoTime(time);
  throw invalid(
    '/expires',
    `${JSON.stringify(text)} cannot be the end of a rule. Give ${now === undefined ? '' : 'a duration such as 2h or 7d, or '}a time such as 2027-01-31T18:00Z.`,
  );
}

/** Undefined for a site or a group, which can have both. */
const familyOf = (end: AccessEnd) => (end.includes('/') ? (end.includes(':') ? 'IPv6' : 'IPv4') : undefined);

function requireCommonFamily(ends: readonly AccessEnd[], others: readonly AccessEnd[], pointer: string) {
  const families = others.map(familyOf);
  const lone = ends.find((end) => familyOf(end) && families.every((one) => one && one !== familyOf(end)));
  if (lone === undefined) return;
  throw invalid(
    pointer,
    `the rule can never match ${endText(lone)}, because its other side has only ${families[0]} addresses. Add an ${familyOf(lone)} network or a site to that side.`,
  );
}

export function requireTerms(views: Named, settings: RuleSettings, now?: number): AccessTerms {
  const [from, to] = [requireSide(views, settings.from, 'from'), requireSide(views, settings.to, 'to')];
  requireCommonFamily(from, to, '/from');
  requireCommonFamily(to, from, '/to');
  const site = views.sites().get(from[0]);
  if (site !== undefined && [...from, ...to].every((end) => end === site.id))
    throw invalid(
      '/to',
      `the rule can never match, because Arctic does not carry traffic within site ${site.name}. Use that site's own firewall.`,
    );
  const { protocol, ports } = requireChoice({ protocol: settings.protocol, ports: settings.ports }, '', '');
  const { action, log_only, expires } = settings;
  if (log_only && action === 'allow')
    throw invalid(
      '/log_only',
      'an allow rule refuses nothing, so it cannot be log-only. Use that for a deny or a block rule.',
    );
  return {
    ...{ action, from, to, protocol, ports },
    ...(log_only && { log_only }),
    ...(expires !== undefined && { expires_at: requireExpiry(expires, now) }),
  };
}

export function requireReason(text: string | null | undefined): string | null {
  const checked = checkReason(text ?? '');
  if ('fault' in checked) throw invalid('/reason', `the reason ${checked.fault}.`);
  return checked.reason ?? null;
}
