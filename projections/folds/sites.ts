import type { EventData } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { Cidr, SiteId } from '../../src/vocabulary/brand.ts';
import { changedIn } from '../../src/vocabulary/setting.ts';
import {
  ADDED_SITE_SETTINGS,
  type AddedSiteSettings,
  SETS_SITE,
} from '../../src/vocabulary/site-settings.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { freeName } from '../../src/vocabulary/text/free-name.ts';
import { pairKey } from '../sites/layout.ts';
import type { BlockedNetwork, SiteLayout, SiteRecord } from '../views.ts';
import { emptyRegisters, type Registers, write } from './registers.ts';
import { compareStamps, earlier, type Stamp } from './stamp.ts';

export const SITE_FIELDS = [
  'name',
  'shared_address',
  ...ADDED_SITE_SETTINGS.map(({ field }) => field),
] as const;

type Fields = EventData['site.updated'] & Partial<EventData['site.networks_declared']> & AddedSiteSettings;

interface Entry {
  readonly registers: Registers<Fields>;
  created?: Stamp;
  deleted?: Stamp;
}

type Layout = Registers<
  EventData['site.layout_set'] & EventData['site.standby_hub_set'] & EventData['site.direct_paths_set']
>;
/** By `pairKey`: whether the two sites are linked. */
type Links = Registers<Record<string, boolean>>;
/** By network: the site that it has left, or null once it is released. */
type Former = Registers<Record<string, string | null>>;

/** Sites and their layout. Their gateways and networks are fields of the peers. Older agents lack them, so they are in no digest. */
export class Sites {
  #all = new Map<string, Entry>();
  #layout: Layout = emptyRegisters();
  #links: Links = emptyRegisters();
  #former: Former = emptyRegisters();
  #hasTable = false;

  get hasTable(): boolean {
    return this.#hasTable;
  }

  apply(event: AnyEvent, stamp: Stamp): void {
    if (event.type === 'site.services_retired') this.#hasTable = true;
    if (event.type === 'site.layout_set')
      write(this.#layout, ['hub_id', 'branches_reach'], event.data, stamp);
    if (event.type === 'site.standby_hub_set') write(this.#layout, ['standby_hub_id'], event.data, stamp);
    if (event.type === 'site.direct_paths_set') write(this.#layout, ['direct_paths'], event.data, stamp);
    if (event.type === 'site.link_set') {
      const key = pairKey(event.data.site_ids);
      write(this.#links, [key], { [key]: event.data.linked }, stamp);
    }
    if (!event.entity.startsWith('site_')) return;
    const entry = this.#all.get(event.entity) ?? { registers: emptyRegisters() };
    this.#all.set(event.entity, entry);
    if (event.type === 'site.created') entry.created = earlier(entry.created, stamp);
    if (event.type === 'site.deleted') entry.deleted = earlier(entry.deleted, stamp);
    if (event.type === 'site.created' || SETS_SITE.includes(event.type))
      write(entry.registers, SITE_FIELDS, event.data as Fields, stamp);
    if (event.type === 'site.networks_declared')
      write(entry.registers, ['declared_networks'], event.data, stamp);
    if (event.type !== 'site.networks_blocked' && event.type !== 'site.networks_released') return;
    const site = event.type === 'site.networks_blocked' ? event.entity : null;
    for (const cidr of event.data.networks) write(this.#former, [cidr], { [cidr]: site }, stamp);
  }

  has(id: string): boolean {
    const entry = this.#all.get(id);
    return entry?.created !== undefined && entry.deleted === undefined;
  }

  history(id: string): { registers: Entry['registers']; deleted: Stamp | undefined } | undefined {
    const entry = this.#all.get(id);
    return entry && { registers: entry.registers, deleted: entry.deleted };
  }

  records(): readonly SiteRecord[] {
    const taken = new Set([ALL_SITES]);
    return [...this.#all]
      .filter(([id]) => this.has(id))
      .sort(([, a], [, b]) => compareStamps(a.created as Stamp, b.created as Stamp))
      .map(([id, { registers }]) => {
        const name = freeName(registers.values.name ?? id, (one) => taken.has(one));
        taken.add(name);
        const { declared_networks } = registers.values;
        return {
          id: id as SiteId,
          name,
          shared_address: registers.values.shared_address ?? null,
          ...(declared_networks && { declared_networks }),
          ...changedIn(ADDED_SITE_SETTINGS, registers.values),
        };
      });
  }

  layout(): SiteLayout | undefined {
    const { hub_id, branches_reach = 'hub', standby_hub_id, direct_paths } = this.#layout.values;
    const links = Object.entries(this.#links.values).flatMap(([key, isLinked]) =>
      isLinked ? [key.split(' ') as SiteId[]] : [],
    );
    return hub_id == null
      ? undefined
      : {
          hub_id: hub_id as SiteId,
          branches_reach,
          links,
          ...(standby_hub_id && { standby_hub_id: standby_hub_id as SiteId }),
          ...(direct_paths === 'auto' && { direct_paths }),
        };
  }

  blocked(): readonly BlockedNetwork[] {
    return Object.entries(this.#former.values).flatMap(([cidr, site]) =>
      site == null ? [] : { cidr: cidr as Cidr, site_id: site as SiteId },
    );
  }

  dump(): unknown {
    return [[...this.#all], this.#layout, this.#former, this.#links, this.#hasTable];
  }

  load(from: unknown): void {
    const [all, layout, former, links, hasTable] = from as [
      [string, Entry][],
      Layout,
      Former,
      Links,
      boolean,
    ];
    this.#all = new Map(all);
    this.#layout = layout;
    this.#former = former;
    this.#links = links;
    this.#hasTable = hasTable;
  }
}
