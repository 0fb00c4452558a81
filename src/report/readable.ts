/** The plaintext of a bundle's report by pair of sites: the packets that the gateways counted, and the time that no counter watched. */

import { lastStart } from '../../projections/history/episodes.ts';
import type { Claim } from '../../projections/history/service-times.ts';
import { joined, lengthOf } from '../../projections/history/stretches.ts';
import type { Terms } from '../../projections/history/terms.ts';
import { indexRoster } from '../../projections/verdict/roster.ts';
import { compareTexts } from '../../projections/verdict/spans.ts';
import type { Opening } from '../audit/summary.ts';
import { bitsOf } from '../vocabulary/net/cidr.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { isOlder } from '../vocabulary/version.ts';
import type { Findings } from './findings.ts';
import type { SiteIndex } from './sites.ts';

/** Of one row. */
const MAX_CAUSES = 3;
/** The causes of a bypass under a running agent, and the first release that records its count. */
const WATCHED = ['exit_down', 'tunnel_blocked', 'standby_only'];
const COUNTS_FROM = '2.0.0';

const timesOf = (all: readonly Claim[]) => joined(all.map(({ from, until }) => ({ from, until })));

/** A gateway counts by service, so the traffic through a hub belongs to the pair of the hub and the branch. */
function byPair({ plaintext = [], times, collected, members }: Findings, terms: Terms, index: SiteIndex) {
  const records = new Map(members.map(({ peer_id, record }) => [peer_id, record]));
  const { planOf, nameOf } = indexRoster(collected.roster);
  /** The agent's rules were in place and it recorded their counts, so the bypass itself adds nothing. */
  function isWatched({ peer_id, basis, cause, from }: Claim): boolean {
    const record = records.get(peer_id);
    if (basis !== 'state' || !WATCHED.includes(cause) || typeof record !== 'object') return false;
    const start = lastStart(record.log, record.log.positionAt(from));
    return start?.type === 'agent.started' && !isOlder(start.data.version, COUNTS_FROM);
  }
  const networks = terms.networks.map(({ value, from }) => ({ ...value, from, bits: bitsOf(value.cidr) }));
  /** The last site that had the network. The correction of a typo names it only afterwards. */
  function ownerOf(cidr: string, ms: number): string | undefined {
    const wanted = bitsOf(cidr);
    const all = networks.filter(({ bits }) => wanted.startsWith(bits));
    return (all.findLast(({ from }) => from <= ms) ?? all[0])?.owner;
  }
  const routes = Map.groupBy(terms.routes, ({ value }) => value.service_id);
  const all = [...plaintext, ...times.filter(({ traffic }) => traffic === 'unknown')].flatMap((claim) => {
    const { service_id, peer_id, lost, from } = claim;
    if (isWatched(claim) || routes.get(service_id)?.every(({ value }) => value.isToInternet)) return [];
    const { entry = peer_id, exits: [exit = ''] = [] } = planOf(service_id, { from: isoTime(from) }) ?? {};
    const [source, far] = [index.siteOf(lost ? peer_id : entry, from), index.siteOf(exit, from)];
    const owners = lost?.networks.map((cidr) => ownerOf(cidr, lost.ms) ?? far);
    // Every gateway loses the same network.
    const text = lost ? claim.text : `on ${nameOf(peer_id)}: ${claim.text}`;
    return [...new Set(owners?.map((site) => (site === source ? far : site)) ?? [far])].map((target) => ({
      ...{ ...claim, text, pair: `${source} ${target}` },
    }));
  });
  return Map.groupBy(all, ({ pair }) => pair);
}

/** Two versions of a record may both have a count, and the later one has the larger. */
const packetsIn = (counted: readonly Claim[]): number =>
  [
    ...Map.groupBy(
      counted,
      (one) => `${one.service_id} ${one.peer_id} ${one.cause} ${one.count?.since}`,
    ).values(),
  ]
    .map((same) => Math.max(...same.map(({ count }) => count?.packets ?? 0)))
    .reduce((sum, packets) => sum + packets, 0);

/** The destinations of one site share a row if no packet was counted, and no counter watched them at the same times. */
export function readableOf(findings: Findings, terms: Terms, index: SiteIndex): Opening['readable'] {
  const named = (id: string) => ({ id, name: index.nameOf(id) });
  const pairs = [...byPair(findings, terms, index)]
    .map(([pair, own]) => {
      const [source = '', target = ''] = pair.split(' ');
      const [counted, unwatched] = [own.filter(({ count }) => count), own.filter(({ count }) => !count)];
      return { pair, from: named(source), to: named(target), own, counted, unwatched: timesOf(unwatched) };
    })
    .sort((a, b) => compareTexts(a.from.name, b.from.name) || compareTexts(a.to.name, b.to.name));
  const rows = Map.groupBy(pairs, ({ pair, from, counted, unwatched }) =>
    counted.length > 0 ? pair : JSON.stringify([from.id, unwatched]),
  );
  return [...rows.values()].flatMap((alike) => {
    const [first] = alike;
    if (first === undefined) return [];
    const causes = [
      ...new Set([...first.counted, ...alike.flatMap(({ own }) => own)].map(({ text }) => text)),
    ];
    const more = causes.length - MAX_CAUSES;
    return {
      ...{ from: first.from, to: alike.map(({ to }) => to) },
      ...{
        packets: packetsIn(first.counted),
        is_at_least: first.counted.some(({ count }) => count?.isPartial),
      },
      unwatched_ms: lengthOf(first.unwatched),
      ...{ ms: lengthOf(timesOf(first.own)), counted_ms: lengthOf(timesOf(first.counted)) },
      causes: [...causes.slice(0, MAX_CAUSES), ...(more > 0 ? [`and ${more} more`] : [])],
    };
  });
}
