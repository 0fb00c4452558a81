/** The sites of staged views. One transaction may create thousands, so an event costs only the site that it names. */
import type { AnyNewEvent } from '../../events/envelope.ts';
import { pairKey } from '../../projections/sites/layout.ts';
import { SiteIndex, sitesView, sitesWith, siteWith } from '../../projections/sites/view.ts';
import type {
  BlockedNetwork,
  SiteLayout,
  SiteRecord,
  SitesView,
  SiteView,
  Views,
} from '../../projections/views.ts';
import type { Cidr, SiteId } from '../vocabulary/brand.ts';
import { SETS_SITE } from '../vocabulary/site-settings.ts';

/** Each changed site takes a pass over the peers. With more than these, one pass serves all sites. */
const MAX_PATCHED = 4;

export function stageSites(base: Views, peers: Views['peers']) {
  /** Copies, made at the first change. */
  let records: Map<string, SiteRecord> | undefined;
  let blocked: Map<string, BlockedNetwork> | undefined;
  let layout: SiteLayout | null | undefined;
  let isRetired = false;
  /** The sites of the last view, and those that have changed since. */
  let all: readonly SiteView[] | undefined;
  let index = new SiteIndex();
  const changed = new Set<string>();
  let view: SitesView | undefined;

  const hasTable = (): boolean => isRetired || base.sites().hasTable;
  const ownRecords = () => (records ??= new Map(base.sites().all.map((site) => [site.id, site])));

  function join(): readonly SiteView[] {
    if (all === undefined || changed.size > MAX_PATCHED) {
      const joined = sitesWith(records ? [...records.values()] : base.sites().all, peers.list());
      index = new SiteIndex(joined);
      return joined;
    }
    let patched = all;
    for (const id of changed) {
      const record = ownRecords().get(id);
      const gateways = peers.list().filter(({ site_id }) => site_id === id);
      if (record) patched = patched.toSpliced(index.place(record), 1, siteWith(record, gateways));
    }
    return patched;
  }

  function sites(): SitesView {
    if (view !== undefined) return view;
    all = join();
    changed.clear();
    const past = base.sites();
    const terms = { layout: layout === null ? undefined : (layout ?? past.layout), hasTable: hasTable() };
    view = sitesView(all, terms, blocked ? [...blocked.values()] : past.blocked, past, index);
    return view;
  }

  /** Call it when a gateway of the site has changed. */
  function touch(site: string | undefined): void {
    if (site !== undefined) changed.add(site);
    view = undefined;
  }

  function stage({ type, entity, data }: AnyNewEvent): void {
    const id = entity as SiteId;
    if (type === 'site.services_retired') isRetired = true;
    else if (type === 'site.created') {
      ownRecords().set(id, { id, shared_address: null, ...data });
      touch(id);
    } else if (SETS_SITE.includes(type) || type === 'site.networks_declared') {
      const record = ownRecords().get(id);
      if (record) ownRecords().set(id, { ...record, ...(data as Partial<SiteRecord>) });
      touch(id);
    } else if (type === 'site.deleted') {
      ownRecords().delete(id);
      all = undefined;
    } else if (type === 'site.networks_blocked' || type === 'site.networks_released') {
      blocked ??= new Map(base.sites().blocked.map((one) => [one.cidr, one]));
      for (const cidr of data.networks as Cidr[])
        if (type === 'site.networks_blocked') blocked.set(cidr, { cidr, site_id: id });
        else blocked.delete(cidr);
    } else if (type === 'site.layout_set' && data.hub_id === null) layout = null;
    else if (
      type === 'site.layout_set' ||
      ((type === 'site.standby_hub_set' || type === 'site.direct_paths_set') && sites().layout)
    )
      layout = { ...sites().layout, ...data } as SiteLayout;
    else if (type === 'site.link_set') {
      const present = sites().layout;
      const others = (present?.links ?? []).filter((pair) => pairKey(pair) !== pairKey(data.site_ids));
      if (present)
        layout = { ...present, links: data.linked ? [...others, data.site_ids as SiteId[]] : others };
    }
    view = undefined;
  }

  return { sites, hasTable, stage, touch };
}
