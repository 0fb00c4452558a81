/** Checks the terms of a new access rule, and gives them their canonical form. */

import { checkReason } from '../../../events/explanation.ts';
import type { Views } from '../../../projections/views.ts';
import {
  type AccessAction,
  type AccessEnd,
  type AccessTerms,
  isAccessGroup,
  MAX_ACCESS_ENDS,
} from '../../vocabulary/access.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import type { AnyChoice } from '../../vocabulary/net/route-choice.ts';
import { endText } from '../../vocabulary/text/access-text.ts';
import { nearest } from '../../vocabulary/text/suggest.ts';
import { networkCidr } from '../cidr.ts';
import { requireChoice } from '../route-choice.ts';
import { findSite, invalid } from '../sites/lookup.ts';

/** As an operator writes it: sites have names, and an address needs no prefix length. */
export interface RuleSettings extends Pick<AnyChoice, 'protocol' | 'ports'> {
  readonly action: AccessAction;
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly reason?: string | null | undefined;
}

export const looksLikeAddress = (text: string): boolean =>
  /^(\d+\.[\d.]*|[\da-f]*:[\da-f:.]*)(\/.*)?$/i.test(text);

function requireEnd(views: Pick<Views, 'sites'>, text: string, pointer: string): AccessEnd {
  const site = findSite(views, text);
  if (site !== undefined && (isAccessGroup(text) || looksLikeAddress(text)))
    throw invalid(
      pointer,
      `${JSON.stringify(text)} is ambiguous in an access rule, because a site has that name. First run: arctic sites update ${site.id} --name NAME`,
    );
  if (site !== undefined) return site.id;
  if (isAccessGroup(text)) return text;
  if (looksLikeAddress(text))
    return networkCidr(text.includes('/') ? text : `${text}/${text.includes(':') ? 128 : 32}`, pointer);
  const similar = nearest(text, [...views.sites().all.map(({ name }) => name), 'branches', 'internet']);
  const message =
    `there is no site ${JSON.stringify(text)}. ` +
    (similar === undefined
      ? "Give a site of 'arctic sites list', a network, an address, all, branches or internet."
      : `Did you mean ${similar}?`);
  throw new ArcticError('NOT_FOUND', message, [{ pointer, message }]);
}

function requireSide(
  views: Pick<Views, 'sites'>,
  texts: readonly string[],
  side: 'from' | 'to',
): readonly AccessEnd[] {
  const ends = [...new Set(texts.map((text, at) => requireEnd(views, text, `/${side}/${at}`)))];
  if (ends.length === 0)
    throw invalid(`/${side}`, `the rule's '${side}' is empty. To match every address, give 'all'.`);
  if (ends.length > MAX_ACCESS_ENDS)
    throw invalid(
      `/${side}`,
      `the rule's '${side}' has ${ends.length} items, and the maximum is ${MAX_ACCESS_ENDS}. Add a second rule.`,
    );
  return ends;
}

/** Undefined for a site or a group, which can have both. */
const familyOf = (end: AccessEnd) => (end.includes(':') ? 'IPv6' : end.includes('/') ? 'IPv4' : undefined);

function requireCommonFamily(ends: readonly AccessEnd[], others: readonly AccessEnd[], pointer: string) {
  const families = others.map(familyOf);
  const lone = ends.find((end) => familyOf(end) && families.every((one) => one && one !== familyOf(end)));
  if (lone === undefined) return;
  throw invalid(
    pointer,
    `the rule can never match ${endText(lone)}, because its other side has only ${families[0]} addresses. Add an ${familyOf(lone)} network or a site to that side.`,
  );
}

export function requireTerms(views: Pick<Views, 'sites'>, settings: RuleSettings): AccessTerms {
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
  return { action: settings.action, from, to, protocol, ports };
}

export function requireReason(text: string | null | undefined): string | null {
  const checked = checkReason(text ?? '');
  if ('fault' in checked) throw invalid('/reason', `the reason ${checked.fault}.`);
  return checked.reason ?? null;
}
