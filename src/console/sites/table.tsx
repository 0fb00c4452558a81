/** The sites beside the map, with the ill ones first. */

import { roundTripText } from '../../../events/text/uplink-text.ts';
import type { SiteState } from '../../../projections/verdict/site-states.ts';
import { countsText, illFirst } from '../../../projections/verdict/site-text.ts';
import { rateText } from '../format.ts';
import { Empty, Link, Name, Table } from '../parts.tsx';
import { useSession } from '../session.ts';
import { ROLES, toneOf } from './states.ts';

export const SiteLink = ({ site: { id, name } }: { readonly site: Pick<SiteState, 'id' | 'name'> }) => (
  <Link to={{ page: 'site', focus: id, search: undefined }}>
    <Name text={name} />
  </Link>
);

/** `down since 08:31:02`. @param day a time whose date goes without saying */
export function StateText({ site, day }: { readonly site: SiteState; readonly day: string }) {
  const { zone } = useSession();
  const since = site.since && zone.text(site.since).replace(zone.text(day).slice(0, 11), '');
  return (
    <span class="state" data-tone={toneOf(site)}>
      {site.text}
      {since && ` since ${since}`}
    </span>
  );
}

export function SiteTable({ sites, day }: { readonly sites: readonly SiteState[]; readonly day: string }) {
  const { place, go } = useSession();
  const rows = illFirst(sites);
  return (
    <section class="card services sites" aria-label="Sites">
      <div class="heading">
        <h2 class="grow">Sites</h2>
        <span class="muted">{countsText(rows)}</span>
      </div>
      <input
        type="search"
        aria-label="Find site"
        placeholder="Find by name, address or state"
        value={place.search ?? ''}
        onInput={(event) => go({ search: event.currentTarget.value }, 'replace')}
      />
      {rows.length === 0 ? (
        <Empty>No site matches.</Empty>
      ) : (
        <Table columns={['Site', 'State', 'RTT', 'Traffic']}>
          {rows.map((site) => (
            <tr key={site.id}>
              <td title={site.name}>
                <SiteLink site={site} /> <span class="muted">{ROLES[site.role].split(' ')[0]}</span>
              </td>
              <td title={site.path ?? undefined}>
                <StateText site={site} day={day} />
              </td>
              <td>{site.rtt_ms === null ? '' : roundTripText(site.rtt_ms)}</td>
              <td>{site.bits_per_second ? rateText(site.bits_per_second) : ''}</td>
            </tr>
          ))}
        </Table>
      )}
    </section>
  );
}
