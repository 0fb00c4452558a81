/** The access rules and the routes that were in force in the period of a report, each with the person who decided on it. */

import { reasonOf } from '../../events/explanation.ts';
import { actorName } from '../../events/text/describe.ts';
import { createDirectory } from '../../projections/history/directory.ts';
import { createInviters } from '../../projections/history/inviter.ts';
import { lasts, overlapOf } from '../../projections/history/stretches.ts';
import type { RouteTerms, Term, Terms } from '../../projections/history/terms.ts';
import type { Opening } from '../audit/summary.ts';
import { ALL_SITES, siteText } from '../vocabulary/sites.ts';
import { ruleText } from '../vocabulary/text/access-text.ts';
import { isoTime, timeOf } from '../vocabulary/time/hlc.ts';
import { type Findings, MAX_ENTRIES } from './findings.ts';
import type { SiteIndex } from './sites.ts';

/** Of one row. */
const MAX_FLOWS = 5;

export function grantsOf(
  { own: log, range }: Findings,
  { rules, routes, fold }: Terms,
  index: SiteIndex,
): Pick<Opening, 'rules' | 'routes' | 'more_routes'> {
  const { nameOf } = createDirectory(log, fold);
  const invitationBehind = createInviters(log);
  const wasInForce = (term: Term<unknown>): boolean => lasts(overlapOf(term, range));

  const directPaths = log
    .read({ types: ['site.direct_paths_set'] })
    .flatMap(({ type, data, hlc }) =>
      type === 'site.direct_paths_set' ? { ...data, from: timeOf(hlc) } : [],
    )
    .sort((a, b) => a.from - b.from)
    .map((one, at, all) => ({ ...one, until: all[at + 1]?.from ?? range.until }))
    .filter(({ direct_paths }) => direct_paths === 'auto');
  const mayBeDirect = (term: Term<RouteTerms>): boolean =>
    term.value.destination === ALL_SITES &&
    directPaths.some((one) => lasts(overlapOf(one, overlapOf(term, range))));

  function grantOf({ from, until, event, endedBy }: Term<unknown>, reason?: string | null) {
    const invitation = invitationBehind(event);
    const decision = invitation?.event ?? event;
    return {
      from: isoTime(from),
      until: until < range.until ? isoTime(until) : null,
      author: actorName(decision.actor, nameOf),
      invited: invitation ? (nameOf(invitation.peer) ?? invitation.peer) : null,
      reason: reason ?? reasonOf(log, decision).reason ?? null,
      withdrawn:
        endedBy && until < range.until && until === timeOf(endedBy.hlc)
          ? { author: actorName(endedBy.actor, nameOf), reason: reasonOf(log, endedBy).reason ?? null }
          : null,
    };
  }

  function flowOf({ source, destination, choice }: RouteTerms): string {
    const side = (end: string) => (end.includes('/') ? end : siteText(end, nameOf));
    return `${destination === null ? 'any address' : side(destination)}${choice}${source === null ? '' : ` from ${side(source)}`}`;
  }

  // A route leads nowhere once its entry has left.
  const ofMembers = routes.map((one) => ({
    ...one,
    until: Math.min(one.until, index.memberOf(one.value.entry).until),
  }));
  const groups = [
    ...Map.groupBy(
      ofMembers.filter(wasInForce),
      ({ value, event, until }) => `${value.service_id} ${event.correlation_id} ${Math.floor(until / 1_000)}`,
    ).values(),
  ];
  return {
    rules: rules.filter(wasInForce).map((rule) => ({
      ...{
        key: rule.key,
        number: fold.access.numberOf(rule.key) ?? null,
        text: ruleText(rule.value, nameOf),
      },
      ...grantOf(rule, rule.value.reason),
    })),
    routes: groups.slice(-MAX_ENTRIES).flatMap((group) => {
      const [first] = group;
      if (first === undefined) return [];
      const { service_id, entry, exit } = first.value;
      const siteOf = (peer: string) => index.nameOf(index.siteOf(peer, Math.max(first.from, range.from)));
      return {
        ...{ service_id, entry: siteOf(entry), exit: siteOf(exit) },
        ...{ flows: group.slice(0, MAX_FLOWS).map(({ value }) => flowOf(value)), count: group.length },
        ...(group.some(mayBeDirect) && { may_be_direct: true as const }),
        ...grantOf(first),
      };
    }),
    more_routes: Math.max(0, groups.length - MAX_ENTRIES),
  };
}
