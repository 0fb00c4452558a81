/** Compares the wanted sites with those of the cluster. Pure. */
import { SITE_SETTINGS } from '../../../events/site-settings.ts';
import { configurationFailure } from '../../failure.ts';
import type { SiteState } from '../cluster-state.ts';
import type { SiteSpec } from '../spec.ts';

const FIELDS = [
  ...new Set(['name', 'hub', 'branches_reach', ...SITE_SETTINGS.map(({ field }) => field)] as const),
];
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

/** By id, by name, and then by gateways: a site with another name and the same gateways was renamed. */
function matchSites(wanted: readonly WantedSite[], current: readonly SiteState[]) {
  const matched = new Map<WantedSite, SiteState>();
  const free = new Set(current);
  const matchBy = (isSame: (site: WantedSite, other: SiteState) => boolean) => {
    for (const site of wanted.filter((one) => !matched.has(one))) {
      const found = [...free].find((other) => isSame(site, other));
      if (found && free.delete(found)) matched.set(site, found);
    }
  };
  matchBy((site, { id }) => site.id === id);
  matchBy((site, { name }) => site.name === name);
  matchBy(
    (site, { gateways }) => gateways.length > 0 && gateways.every((one) => site.gateways.includes(one)),
  );
  return { matched, unlisted: [...free] };
}

function changeOf(after: SiteSpec, before: SiteState | undefined): readonly SiteChange[] {
  if (after.gateways.length === 0 && before?.gateways.length !== 0)
    throw configurationFailure(
      `site '${after.name}' would have no gateway. Nothing was changed. Give it one of the peers, or remove the site.`,
    );
  const fields = FIELDS.filter((field) => after[field] !== undefined && (before || field !== 'name'))
    .map((field) => ({ field, label: field, before: before?.[field] ?? null, after: after[field] ?? null }))
    .filter((one) => !isSameValue(one.before, one.after));
  if (before === undefined) return [{ kind: 'site', action: 'add', name: after.name, after, fields }];
  return fields.length === 0
    ? []
    : [{ kind: 'site', action: 'change', name: before.name, before, after, fields }];
}

/** @throws Failure when a site would have no gateway, or that of a site which stays */
export function planSites(
  wanted: readonly WantedSite[],
  current: readonly SiteState[],
  removable: (site: SiteState) => boolean,
): SitePlan {
  const { matched, unlisted } = matchSites(wanted, current);
  const staying = unlisted.filter((site) => !removable(site));
  for (const { name, gateways } of staying) {
    const taken = gateways.find((one) => wanted.some((site) => site.gateways.includes(one)));
    if (taken !== undefined)
      throw configurationFailure(
        `'${taken}' is a gateway of site '${name}', which is not in the file. Add that site with its other gateway, or delete it with --prune.`,
      );
  }
  const hasHub = wanted.some(({ hub }) => hub);
  const after = [
    ...wanted.map((site) => ({ ...site, id: matched.get(site)?.id })),
    ...staying.map((site) => (hasHub ? { ...site, hub: false, branches_reach: null } : site)),
  ];
  // The routes of a deleted site do not pass to another site that takes its name.
  const nameOf = ({ id, name }: SiteState): string =>
    after.find((site) => site.id === id)?.name ?? (after.some((site) => site.name === name) ? id : name);
  const isUnconnected = after.length > 1 && matched.size < wanted.length && !after.some(({ hub }) => hub);
  return {
    changes: [
      ...after.flatMap((site) =>
        changeOf(
          site,
          current.find(({ id }) => id === site.id),
        ),
      ),
      ...unlisted
        .filter(removable)
        .map(
          (before): SiteChange => ({ kind: 'site', action: 'remove', name: before.name, before, fields: [] }),
        ),
    ],
    before: current.map((site) => ({ ...site, name: nameOf(site) })),
    after,
    renamed: new Map(
      current.map((site) => [site.name, nameOf(site)] as const).filter(([was, is]) => was !== is),
    ),
    warnings: [
      ...staying.map(
        ({ name }) =>
          `a site of the cluster is not in the file and stays (--prune would delete it): '${name}'`,
      ),
      ...(isUnconnected ? ["no site has 'hub: true', so the sites will not be connected"] : []),
    ],
  };
}
