/** Usage by site. The agents count by peer, and a site is the sum of its gateways. */
import type { SiteList } from '../../projections/verdict/roster.ts';
import type { Answer, ItemOf } from '../answers.ts';

type Usage = Answer<'GET /v1/usage'>;
type Row = ItemOf<Usage['rows']>;

const LABELS = ['key', 'name', 'measured_ms'];
const sizeOf = ({ sent_bytes, received_bytes }: Row): number => sent_bytes + received_bytes;

/** An amount that one part lacks is unknown. */
const sumOf = <One extends object>(all: readonly One[]): One =>
  all.reduce(
    (sum, one) =>
      Object.fromEntries(
        Object.entries(sum).map(([field, value]) => {
          const other: unknown = one[field as keyof One];
          return [
            field,
            LABELS.includes(field)
              ? value
              : typeof value === 'number' && typeof other === 'number'
                ? value + other
                : null,
          ];
        }),
      ) as One,
  );

function joined(rows: readonly Row[], by: string): readonly Row[] {
  const sums = [...Map.groupBy(rows, ({ key }) => key).values()].map(sumOf);
  return by === 'day'
    ? sums
    : sums.sort((a, b) => Number(a.key === null) - Number(b.key === null) || sizeOf(b) - sizeOf(a));
}

/** The usage with all of these peers, from the answer for each. */
export const withAll = ([first, ...others]: readonly [Usage, ...Usage[]]): Usage => ({
  ...first,
  rows:
    others.length === 0
      ? first.rows
      : joined(
          [first, ...others].flatMap(({ rows }) => rows),
          first.by,
        ),
  total: sumOf([first, ...others].map(({ total }) => total)),
});

/** A peer that is no gateway keeps its own row. @param limit of the rows before the sum of the others */
export function bySite(byPeer: Usage, sites: SiteList['sites'], limit: number): Usage {
  const siteOf = new Map(
    sites.flatMap(({ id: key, name, gateways }) => gateways.map(({ id }) => [id, { key, name }])),
  );
  const rows = joined(
    byPeer.rows.map((row) => ({ ...row, ...siteOf.get(row.key ?? '') })),
    'site',
  );
  const rest = rows.slice(limit).map((row) => ({ ...row, key: null, name: null }));
  return { ...byPeer, by: 'site', rows: [...rows.slice(0, limit), ...joined(rest, 'site')] };
}
