/** The rows of a host's access log, with their rules and sites. Pure. */
import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { addressHex } from '../../src/vocabulary/net/cidr.ts';
import { namedRuleText } from '../../src/vocabulary/text/access-text.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { hostCidr } from '../desired/local-networks.ts';
import { siteAt } from '../flow/entry.ts';
import type { Views } from '../views.ts';
import { listedRules, shownRule } from './listing.ts';
import { accessPolicy, decidingRule } from './policy.ts';
import { uplinkPolicy } from './uplink.ts';

interface Row {
  readonly key: string;
  readonly client: string;
  readonly server: string | null;
  readonly protocol: number | null;
  readonly port: number | null;
  readonly connections: number;
  readonly first: number;
  readonly last: number;
}

/** The newest first. */
export function* describeRefusals(views: Views, host: PeerId, rows: readonly Row[]) {
  const [sites, origin] = [views.sites(), views.peers.get(host)?.site_id];
  const listed = new Map(listedRules(views).map((rule) => [rule.key, rule]));
  const policy = accessPolicy(views, 'with log-only');
  const uplink = uplinkPolicy({ rules: views.accessRules(), sites }, origin);
  const nameAt = (address: string | null) =>
    (address && siteAt(views, hostCidr(address) as Cidr)?.name) || null;
  const entries = [];
  for (const { key, first, last, ...row } of rows.toSorted((a, b) => b.last - a.last)) {
    yield;
    const ended = listed.has(key) ? undefined : views.accessNumbers().addedAs(key);
    const rule = ended ? shownRule(sites, ended) : listed.get(key);
    const { client, server, protocol, port } = row;
    const [client_site, server_site] = [nameAt(client), nameAt(server)];
    const onUplink =
      (rule?.to.includes('internet') && !server_site && uplink?.outbound) ||
      (rule?.from.includes('internet') && !client_site && uplink?.inbound);
    const opening = server && {
      ...{ source: addressHex(hostCidr(client)), destination: addressHex(hostCidr(server)), origin },
      traffic: { protocol: protocol ?? 0, port: port ?? undefined },
    };
    entries.push({
      ...{
        rule_key: key,
        rule_id: rule?.id ?? null,
        rule: rule ? namedRuleText(rule) : key,
        log_only: rule?.log_only === true,
      },
      ...{ ...row, client_site, server_site, first_at: isoTime(first), last_at: isoTime(last) },
      is_allowed_now: opening
        ? decidingRule(onUplink || policy, opening, 'with log-only')?.action !== 'deny'
        : !listed.has(key),
    });
  }
  return entries;
}
