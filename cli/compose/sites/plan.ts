/** Compares the wanted sites with those of the cluster. Pure. */
import { membersAt } from '../../../projections/sites/groups.ts';
import { SITE_SETTINGS } from '../../../src/vocabulary/site-settings.ts';
import { configurationFailure } from '../../failure.ts';
import type { SiteState } from '../cluster-state.ts';
import type { SiteSpec } from '../spec.ts';
import { layoutOf, placeIn } from './spec.ts';

export const LAYOUT_FIELDS = ['hub', 'branches_reach', 'direct_paths', 'standby_hub', 'links'] as const;
const FIELDS = [...new Set(['name', ...LAYOUT_FIELDS, ...SITE_SETTINGS.map(({ field }) => field)] as const)];
/** A site of the cluster lacks a setting that has its default. */
const CHOICES = new Map<string, Value>(
  SITE_SETTINGS.flatMap((row) => (row.kind === 'choice' ? [[row.field, row.default]] : [])),
);
type SiteField = (typeof FIELDS)[number];
type Value = Exclude<SiteSpec[SiteField], undefined>;

export interface WantedSite extends SiteSpec {
  readonly id?: string | undefined;
}

export interface SiteChange {
  readonly kind: 'site';
  readonly action: 'add' | 'change' | 'remove';
  readonly name: string;
  readonly before?: SiteState;
  readonly after?: SiteSpec;
  readonly fields: readonly {
    readonly field: SiteField;
    readonly label: string;
    readonly before: Value;
    readonly after: Value;
  }[];
}

export interface SitePlan {
  readonly changes: readonly SiteChange[];
  /** The present sites, by the names that they will have. */
  readonly before: readonly SiteState[];
  /** Only a new site has no id. */
  readonly after: readonly WantedSite[];
  readonly renamed: ReadonlyMap<string, string>;
  readonly warnings: readonly string[];
}

/** The order of gateways and networks means nothing. */
export const isSameValue = (a: SiteSpec[SiteField], b: SiteSpec[SiteField]): boolean =>
  JSON.stringify([a || []].flat().sort()) === JSON.stringify([b || []].flat().sort());

/** By id, by name, and then by gateways or networks: a site with another name and the same of those was renamed. */
function matchSites(wanted: readonly WantedSite[], current: readonly SiteState[]) {
  const matched = new Map<WantedSite, SiteState>();
  const free = new Set(current);
  const matchBy = (
    keysOf: (site: WantedSite) => readonly string[],
    fits: (site: WantedSite, other: SiteState) => boolean = () => true,
  ) => {
    const byKey = new Map(
      [...free].flatMap((site) => keysOf(site).map((key) => [key, site] as const)).reverse(),
    );
    for (const site of wanted.filter((one) => !matched.has(one))) {
      const found = keysOf(site)
        .flatMap((key) => byKey.get(key) ?? [])
        .find((other) => free.has(other) && fits(site, other));
      if (found && free.delete(found)) matched.set(site, found);
    }
  };
  matchBy(({ id }) => (id ? [id] : []));
  matchBy(({ name }) => [name]);
  matchBy(
    ({ gateways }) => gateways,
    (site, { gateways }) => gateways.every((one) => site.gateways.includes(one)),
  );
  matchBy(
    ({ networks }) => networks,
    (site, { networks }) => site.keepsGateways === true && isSameValue(site.networks, networks),
  );
  return { matched, unlisted: [...free] };
}

function changeOf(after: SiteSpec, before: SiteState | undefined): readonly SiteChange[] {
  if (after.gateways.length === 0 && before?.gateways.length)
    throw configurationFailure(
      `site '${after.name}' would have no gateway. Nothing was changed. Give it one of the peers, or remove the site.`,
    );
  const fields = FIELDS.filter((field) => after[field] !== undefined && (before || field !== 'name'))
    .map((field) => ({
      field,
      label: field,
      before: before?.[field] ?? CHOICES.get(field) ?? null,
      after: after[field] ?? null,
    }))
    .filter((one) => !isSameValue(one.before, one.after));
  if (before === undefined) return [{ kind: 'site', action: 'add', name: after.name, after, fields }];
  return fields.length === 0
    ? []
    : [{ kind: 'site', action: 'change', name: before.name, before, after, fields }];
}

const byId = <Site extends WantedSite>(sites: readonly Site[]): ReadonlyMap<string | undefined, Site> =>
  new Map(sites.flatMap((site) => (site.id ? [[site.id, site]] : [])));

/** Gives both ends each link. The standby hub and a link stay if the file says nothing about them, unless it prunes. */
function withPlaces(sites: readonly WantedSite[], kept: readonly SiteState[], current: readonly SiteState[]) {
  const [now, before] = [byId(sites), byId(kept)];
  const ids = new Map(current.map(({ id, name }) => [name, id]));
  const named = (name: string) => now.get(ids.get(name));
  const hasStandby = sites.some((site) => site.standby_hub);
  const layout = layoutOf(
    sites.map((site) => {
      const old = before.get(site.id);
      const unstated = (old?.links ?? [])
        .flatMap((name) => named(name) ?? [])
        .filter((other) => !other.links);
      return {
        ...site,
        standby_hub: site.standby_hub ?? (!hasStandby && old?.standby_hub === true),
        links: site.links ?? unstated.map(({ name }) => name),
      };
    }),
  );
  // The agent chooses for sites that it connects for the first time.
  const direct_paths = [...sites, ...current].find((site) => site.hub && site.direct_paths)?.direct_paths;
  return sites.map((site) => ({ ...site, ...placeIn(layout, site.name), ...(site.hub && { direct_paths }) }));
}

/** @throws Failure when a site would have no gateway, or that of a site which stays */
export function planSites(
  wanted: readonly WantedSite[],
  current: readonly SiteState[],
  removable: (site: SiteState) => boolean,
): SitePlan {
  const { matched, unlisted } = matchSites(wanted, current);
  const staying = unlisted.filter((site) => !removable(site));
  const stated = new Set(wanted.flatMap((site) => site.gateways));
  for (const { name, gateways } of staying) {
    const taken = gateways.find((one) => stated.has(one));
    if (taken !== undefined)
      throw configurationFailure(
        `'${taken}' is a gateway of site '${name}', which is not in the file. Add that site with its other gateway, or delete it with --prune.`,
      );
  }
  const hasHub = wanted.some(({ hub }) => hub);
  const after = withPlaces(
    [
      ...wanted.map((site) => {
        // The access rules need these, and a file that omits them keeps them.
        const { id, groups, counts_as, gateways: serving = [] } = matched.get(site) ?? {};
        const gateways = [
          ...site.gateways,
          ...(site.keepsGateways ? serving.filter((one) => !stated.has(one)) : []),
        ];
        // The file's networks say whether they are mapped.
        const unmapped = matched.get(site)?.mapped_networks && { mapped_networks: [] };
        const kept =
          groups && membersAt({ networks: site.networks, groups }).map(({ name, cidr }) => `${name}=${cidr}`);
        return {
          ...(kept && { groups: kept }),
          ...(counts_as && { counts_as }),
          ...unmapped,
          ...site,
          gateways,
          id,
        };
      }),
      ...staying.map(({ standby_hub: _, links: __, ...site }) =>
        hasHub ? { ...site, hub: false, branches_reach: null } : site,
      ),
    ],
    current.filter((site) => !removable(site)),
    current,
  );
  // The routes of a deleted site do not pass to another site that takes its name.
  const [later, names] = [byId(after), new Set(after.map(({ name }) => name))];
  const nameOf = ({ id, name }: SiteState): string => later.get(id)?.name ?? (names.has(name) ? id : name);
  const renamed = new Map(
    current.map((site) => [site.name, nameOf(site)] as const).filter(([was, is]) => was !== is),
  );
  const linksOf = ({ links = [] }: SiteState) => links.map((name) => renamed.get(name) ?? name);
  const present = current.map((site) => ({ ...site, links: linksOf(site) }));
  const presentById = byId(present);
  const isUnconnected = after.length > 1 && matched.size < wanted.length && !after.some(({ hub }) => hub);
  return {
    changes: [
      ...after.flatMap((site) => changeOf(site, presentById.get(site.id))),
      ...unlisted
        .filter(removable)
        .map(
          (before): SiteChange => ({ kind: 'site', action: 'remove', name: before.name, before, fields: [] }),
        ),
    ],
    before: present.map((site) => ({ ...site, name: nameOf(site) })),
    after,
    renamed,
    warnings: [
      ...staying.map(
        ({ name }) =>
          `a site of the cluster is not in the file and stays (--prune would delete it): '${name}'`,
      ),
      ...(isUnconnected ? ["no site has 'hub: true', so the sites will not be connected"] : []),
    ],
  };
}
