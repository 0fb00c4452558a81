/** Access rules in cluster.yaml. The agent's own decisions check them, on the sites of the file or the plan. Pure. */

import { livingEnds } from '../../../projections/access/ends.ts';
import { sitesView } from '../../../projections/sites/view.ts';
import type { AccessRuleView, SitesView } from '../../../projections/views.ts';
import type { RuleSettings } from '../../../src/commands/access/terms.ts';
import { ACCESS_ACTIONS, type AccessEnd, type AccessTerms } from '../../../src/vocabulary/access.ts';
import type { Cidr, SiteId } from '../../../src/vocabulary/brand.ts';
import { PROTOCOLS, portRanges } from '../../../src/vocabulary/net/route-choice.ts';
import { changedIn, rowsOf } from '../../../src/vocabulary/setting.ts';
import { ADDED_SITE_SETTINGS, type AddedSiteSettings } from '../../../src/vocabulary/site-settings.ts';
import { endText } from '../../../src/vocabulary/text/access-text.ts';
import { literal } from '../interpolation.ts';

const ENDS = 'Sites, groups, networks, addresses, all, branches or internet.';

export const RULE_KEYS = rowsOf({
  action: {
    kind: 'choice',
    choices: ACCESS_ACTIONS,
    default: null,
    required: true,
    help: 'A block rule beats an allow rule, and that beats a deny rule.',
  },
  from: { kind: 'list', required: true, help: `The clients. ${ENDS}` },
  to: { kind: 'list', required: true, help: `The servers. ${ENDS}` },
  protocol: { kind: 'choice', choices: PROTOCOLS, default: null, help: 'Match only this protocol.' },
  ports: { kind: 'list', help: 'Match only these destination ports of TCP and UDP.' },
  log_only: { kind: 'boolean', default: false, help: 'Refuse nothing, and log what the rule would refuse.' },
});

/** Sites are given by name. Without a `reason`, a rule keeps the one that it has. */
export type RuleSpec = RuleSettings;

/** A file or a rollback must not revive a rule that has ended. */
export const unexpired = (rules: readonly RuleSpec[], now: number): readonly RuleSpec[] =>
  rules.filter(({ expires }) => expires === undefined || Date.parse(expires) > now);

export type RuleState = Pick<AccessRuleView, keyof AccessTerms | 'key' | 'id' | 'reason'>;

export interface RuleSite extends AddedSiteSettings {
  readonly id?: string | undefined;
  readonly name: string;
  readonly networks?: readonly string[];
}

/** A site that does not exist yet gets a stand-in for its id. */
export function sitesFor(sites: readonly RuleSite[]): SitesView {
  const all = sites.map(({ id, name, networks = [], ...added }, at) => ({
    ...changedIn(ADDED_SITE_SETTINGS, added),
    id: (id ?? `site_${at}`) as SiteId,
    name,
    shared_address: null,
    gateways: [],
    networks: networks as readonly Cidr[],
  }));
  return sitesView(all, { layout: undefined, hasTable: true }, []);
}

/** With the names of its sites, and without the deleted ones. Undefined if a side has nothing left. */
export function ruleSpecOf(sites: SitesView, rule: Omit<RuleState, 'key' | 'id'>): RuleSpec | undefined {
  const named = (ends: readonly AccessEnd[]) =>
    livingEnds(sites, ends).map((end) => sites.nameOf(end) ?? end);
  const { action, protocol, ports, reason, log_only, expires_at } = rule;
  const limits = { ...(log_only && { log_only }), ...(expires_at && { expires: expires_at }) };
  const [from, to] = [named(rule.from), named(rule.to)];
  return from.length === 0 || to.length === 0
    ? undefined
    : { action, from, to, protocol, ports, ...limits, reason };
}

export function ruleData({ action, from, to, protocol, ports, log_only, expires, reason }: RuleSpec) {
  const list = <Item>(items: readonly Item[]) => (items.length === 1 ? items[0] : items);
  return {
    action,
    from: list(from.map((end) => literal(endText(end)))),
    to: list(to.map((end) => literal(endText(end)))),
    ...(protocol && { protocol }),
    ...(ports && {
      ports: list(portRanges(ports).map(([first, last]) => (first === last ? first : `${first}-${last}`))),
    }),
    ...(log_only && { log_only }),
    ...(expires && { expires }),
    ...(reason && { reason: literal(reason) }),
  };
}
