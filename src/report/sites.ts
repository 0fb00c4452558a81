/** The sites of a bundle's report, and their availability. A host without a site is a site of its own. */

import { type Availability, availabilityOf, withHolders } from '../../projections/history/availability.ts';
import { hostStates } from '../../projections/history/hearing.ts';
import { lasts, overlapOf, type Stretch, stretchOf } from '../../projections/history/stretches.ts';
import type { Terms } from '../../projections/history/terms.ts';
import { indexRoster } from '../../projections/verdict/roster.ts';
import { compareTexts, SETUP_MS } from '../../projections/verdict/spans.ts';
import { percentText } from '../audit/report-opening.ts';
import type { Opening } from '../audit/summary.ts';
import { spreadsheetRow } from '../vocabulary/text/spreadsheet.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import type { Findings } from './findings.ts';

export type SiteIndex = ReturnType<typeof indexSites>;

export function indexSites({ collected: { roster } }: Findings, { hosts, fold }: Terms) {
  const { nameOf: hostName } = indexRoster(roster);
  const members = new Map(roster.members.map((one) => [one.id, stretchOf(one)]));
  const byHost = Map.groupBy(hosts, ({ key }) => key);
  const gateways = [...byHost].flatMap(([peer_id, terms]) =>
    terms.flatMap((term) => {
      const { from, until } = overlapOf(term, members.get(peer_id) ?? term);
      // A gateway is a member before it gets its site, and after it has lost that. It is no site of its own meanwhile.
      const isSetup = terms.length > 1 && term.value === null && until - from < SETUP_MS;
      return isSetup ? [] : { peer_id, site: term.value ?? peer_id, from, until };
    }),
  );
  const ofHost = Map.groupBy(gateways, ({ peer_id }) => peer_id);
  return {
    gateways: gateways.filter(lasts),
    memberOf: (id: string): Stretch => members.get(id) ?? { from: 0, until: 0 },
    nameOf: (id: string): string => fold.sites().nameOf(id) ?? hostName(id),
    siteOf(peer: string, ms: number): string {
      const all = ofHost.get(peer) ?? [];
      return (all.findLast(({ from }) => from <= ms) ?? all[0])?.site ?? peer;
    },
  };
}

export function sitesOf({ range, collected }: Findings, terms: Terms, index: SiteIndex): Opening['sites'] {
  const { roster, accounts } = collected;
  const statesOf = hostStates(roster, accounts);
  const networks = Map.groupBy(terms.networks, ({ value }) => value.owner);
  const lives = new Map(terms.sites.map((one) => [one.key, one]));
  return [...Map.groupBy(index.gateways, ({ site }) => site)]
    .flatMap(([id, all]) => {
      const site = lives.get(id);
      // A site counts from its first gateway on, and a host only while it is a member without a site.
      const first = Math.min(...all.map(({ from }) => from));
      const parts = (site ? [{ from: first, until: site.until }] : all)
        .map((one) => overlapOf(one, range))
        .filter(lasts);
      if (parts.length === 0) return [];
      const totals = parts.map((life) =>
        availabilityOf(
          life,
          all,
          withHolders(
            statesOf,
            roster.sites?.find((one) => one.id === id),
          ),
        ),
      );
      const sum = (name: keyof Availability) => totals.reduce((ms, one) => ms + one[name], 0);
      const life = { from: parts[0]?.from ?? 0, until: parts.at(-1)?.until ?? 0 };
      const isIn = (one: Stretch): boolean => lasts(overlapOf(one, life));
      return {
        ...{ id, name: index.nameOf(id), ...spanIn(life, range) },
        gateways: [...new Set(all.filter(isIn).map(({ peer_id }) => index.nameOf(peer_id)))],
        networks: (networks.get(id) ?? []).filter(isIn).map((one) => ({
          cidr: one.value.cidr,
          // The networks of a new site follow its gateway by a moment.
          ...spanIn(one, { ...life, from: life.from + (life.from === first ? 1_000 : 0) }),
        })),
        ...{ outages: sum('outages'), available_ms: sum('available'), down_ms: sum('down') },
        ...{ possibly_down_ms: sum('possibly_down'), unknown_ms: sum('unknown') },
      };
    })
    .sort((a, b) => compareTexts(a.name, b.name));
}

/** Null for an end that is not inside the range. */
const spanIn = ({ from, until }: Stretch, range: Stretch) => ({
  from: from > range.from ? isoTime(from) : null,
  until: until < range.until ? isoTime(until) : null,
});

const AVAILABILITY_COLUMNS = [
  ...['Site', 'Gateways', 'Networks', 'Outages', 'Seconds', 'Available seconds', 'Unknown seconds'],
  ...['Down at least', 'Down at most', 'Percent at least', 'Percent at most', 'Site id'],
];

export function availabilityLines(sites: Opening['sites']): readonly string[] {
  const rows = sites.map((site) => {
    const { available_ms: up, down_ms: down, possibly_down_ms: maybe, unknown_ms: unknown } = site;
    const all = up + down + maybe + unknown;
    return [
      ...[
        site.name,
        site.gateways.join(', '),
        [...new Set(site.networks.map(({ cidr }) => cidr))].join(', '),
      ],
      ...[site.outages, ...[all, up, unknown, down, down + maybe].map((ms) => ms / 1_000)].map(String),
      ...[percentText(up, all), percentText(up + maybe, all), site.id],
    ];
  });
  return [`\ufeff${spreadsheetRow(AVAILABILITY_COLUMNS)}`, ...rows.map(spreadsheetRow)];
}
