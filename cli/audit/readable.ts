/** The plaintext of a bundle's report by pair of sites. Traffic through a hub is readable if either of its two services is. */

import { evidenceOf, overlapOf, type Stretch } from '../../projections/history/service-times.ts';
import type { RouteTerms, Terms } from '../../projections/history/terms.ts';
import { indexRoster } from '../../projections/verdict/roster.ts';
import { compareTexts } from '../../projections/verdict/spans.ts';
import type { Opening } from '../../src/audit/summary.ts';
import { bitsOf } from '../../src/vocabulary/net/cidr.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { type Findings, joined } from './findings.ts';
import { lasts, type SiteIndex } from './sites.ts';

/** Of one row. */
const MAX_CAUSES = 3;

/** A time in which a service took the traffic of one site to a hub, for another site. All are IDs. */
interface Passage extends Stretch {
  readonly service_id: string;
  readonly source: string;
  readonly hub: string;
  readonly target: string;
}

/** A claim about the traffic from one site to another. */
interface Exposure extends Stretch {
  readonly source: string;
  readonly target: string;
  readonly isCounted: boolean;
  readonly cause: string;
}

const timesOf = (all: readonly Stretch[]): readonly Stretch[] =>
  joined(all.map(({ from, until }) => ({ from, until })));
const lengthOf = (all: readonly Stretch[]): number =>
  all.reduce((ms, { from, until }) => ms + until - from, 0);

function passagesIn(terms: Terms, { siteOf }: SiteIndex): readonly Passage[] {
  const networks = Map.groupBy(
    terms.networks.map(({ value }) => ({ owner: value.owner, bits: bitsOf(value.cidr) })),
    ({ owner }) => owner,
  );
  const sites = new Set(terms.sites.map(({ key }) => key));
  function leadsTo({ source, destination }: RouteTerms, site: string): boolean {
    if (destination === ALL_SITES) return sites.has(site);
    // A route to the internet spares the sites.
    if (destination === null || destination.endsWith('/0')) return source === null && networks.has(site);
    if (!destination.includes('/')) return destination === site;
    const wanted = bitsOf(destination);
    return (
      networks.get(site)?.some(({ bits }) => bits.startsWith(wanted) || wanted.startsWith(bits)) ?? false
    );
  }
  const routes = terms.routes.map(({ value, from, until }) => ({
    ...{ value, from, until },
    ...{ source: siteOf(value.entry, from), hub: siteOf(value.exit, from) },
  }));
  const onward = new Map(
    [...Map.groupBy(routes, ({ source }) => source)].map(([site, own]) => [
      site,
      [...Map.groupBy(own, ({ hub }) => hub)].map(([target, all]) => ({ target, times: joined(all) })),
    ]),
  );
  const all = routes.flatMap(({ value, source, hub, ...term }) =>
    (onward.get(hub) ?? [])
      .filter(({ target }) => target !== source && leadsTo(value, target))
      .flatMap(({ target, times }) =>
        times.map((one) => ({ service_id: value.service_id, source, hub, target, ...overlapOf(term, one) })),
      ),
  );
  return [
    ...Map.groupBy(
      all.filter(lasts),
      (one) => `${one.service_id} ${one.source} ${one.hub} ${one.target}`,
    ).values(),
  ].flatMap(joined);
}

function exposuresIn({ plaintext = [], collected }: Findings, terms: Terms, index: SiteIndex) {
  const { planOf, nameOf } = indexRoster(collected.roster);
  const passages = plaintext.length === 0 ? [] : passagesIn(terms, index);
  const toHub = Map.groupBy(passages, ({ service_id }) => service_id);
  const fromHub = Map.groupBy(passages, ({ hub, target }) => `${hub} ${target}`);
  const networks = terms.networks.map(({ value, from }) => ({ ...value, from, bits: bitsOf(value.cidr) }));
  /** The last site that had the network. The correction of a typo names it only afterwards. */
  function ownerOf(cidr: string, ms: number): string | undefined {
    const wanted = bitsOf(cidr);
    const all = networks.filter(({ bits }) => wanted.startsWith(bits));
    return (all.findLast(({ from }) => from <= ms) ?? all[0])?.owner;
  }

  const routes = Map.groupBy(terms.routes, ({ value }) => value.service_id);

  return plaintext.flatMap((claim): readonly Exposure[] => {
    const { service_id, peer_id, lost, from, until } = claim;
    if (routes.get(service_id)?.every(({ value }) => value.isToInternet)) return [];
    const { entry = peer_id, exits: [exit = ''] = [] } = planOf(service_id, { from: isoTime(from) }) ?? {};
    const [source, far] = [index.siteOf(lost ? peer_id : entry, from), index.siteOf(exit, from)];
    const owners = lost?.networks.map((cidr) => ownerOf(cidr, lost.ms) ?? far);
    const targets = [...new Set(owners?.map((site) => (site === source ? far : site)) ?? [far])];
    // Every gateway loses the same network.
    const cause = lost ? claim.text : `on ${nameOf(peer_id)}: ${claim.text}`;
    // A gateway counts by service, so a count proves nothing about a site beyond the hub.
    const beyond = [
      ...(lost ? [] : (toHub.get(service_id) ?? [])),
      ...targets.flatMap((target) => fromHub.get(`${source} ${target}`) ?? []),
    ].map((one) => ({ ...one, ...overlapOf(one, claim), isCounted: false, cause }));
    const isCounted = evidenceOf(claim) === 'counted';
    return [
      ...targets.map((target) => ({ source, target, from, until, isCounted, cause })),
      ...beyond.filter(lasts),
    ];
  });
}

/** The destinations of one site share a row if they were readable at the same times. */
export function readableOf(findings: Findings, terms: Terms, index: SiteIndex): Opening['readable'] {
  const named = (id: string) => ({ id, name: index.nameOf(id) });
  const pairs = [
    ...Map.groupBy(exposuresIn(findings, terms, index), ({ source, target }) => `${source} ${target}`),
  ]
    .map(([pair, own]) => {
      const [source = '', target = ''] = pair.split(' ');
      const [all, counted] = [timesOf(own), timesOf(own.filter(({ isCounted }) => isCounted))];
      return {
        from: named(source),
        to: named(target),
        all,
        counted,
        causes: new Set(own.map(({ cause }) => cause)),
      };
    })
    .sort((a, b) => compareTexts(a.from.name, b.from.name) || compareTexts(a.to.name, b.to.name));
  const rows = Map.groupBy(pairs, ({ from, all, counted }) => JSON.stringify([from.id, all, counted]));
  return [...rows.values()].flatMap((alike) => {
    const [first] = alike;
    if (first === undefined) return [];
    const causes = [...new Set(alike.flatMap((one) => [...one.causes]))];
    const more = causes.length - MAX_CAUSES;
    return {
      ...{ from: first.from, to: alike.map(({ to }) => to) },
      ...{ ms: lengthOf(first.all), counted_ms: lengthOf(first.counted) },
      causes: [...causes.slice(0, MAX_CAUSES), ...(more > 0 ? [`and ${more} more`] : [])],
    };
  });
}
