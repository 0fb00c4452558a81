import type { DirectPaths } from '../../../src/vocabulary/direct-paths.ts';
import type { BranchReach } from '../../../src/vocabulary/sites.ts';
import type { SiteSpec } from '../spec.ts';
import { LAYOUT_FIELDS, type SiteChange, type SitePlan } from './plan.ts';
import { layoutOf } from './spec.ts';

export type SiteStep =
  | { readonly kind: 'write site'; readonly site: SiteSpec; readonly id: string | undefined }
  | { readonly kind: 'delete site'; readonly site: string; readonly id: string }
  /** Without a hub it disconnects them. */
  | {
      readonly kind: 'connect sites';
      readonly hub: string | null;
      readonly branches_reach?: BranchReach;
      readonly direct_paths?: DirectPaths;
      readonly standby_hub?: string | null;
      readonly links?: readonly (readonly string[])[];
    };

const isLayout = ({ field }: SiteChange['fields'][number]): boolean =>
  LAYOUT_FIELDS.some((one) => one === field);

const heldBy = (site: SiteSpec | undefined): readonly string[] =>
  site ? [`site ${site.name}`, ...site.gateways.map((name) => `peer ${name}`)] : [];

/** A site gives up a gateway or a name before another takes it. The agent refuses a swap, and says what to do. */
function inTurn(changes: readonly SiteChange[]): readonly SiteChange[] {
  const holders = new Map(changes.flatMap((one) => heldBy(one.before).map((key) => [key, one] as const)));
  const isReady = (one: SiteChange) => heldBy(one.after).every((key) => (holders.get(key) ?? one) === one);
  const ready = changes.filter(isReady);
  return ready.length === 0 ? changes : [...ready, ...inTurn(changes.filter((one) => !isReady(one)))];
}

export function siteSteps(plan: SitePlan | undefined): readonly SiteStep[] {
  const { changes = [], after = [] } = plan ?? {};
  const steps: SiteStep[] = [];
  const layout = layoutOf(after);
  const hub = changes.find(({ after, fields }) => after?.hub && fields.some(isLayout))?.after;
  const former = changes.find(({ before, after }) => before?.hub && !after?.hub);
  // The agent does not delete the hub of connected sites.
  const disconnects = former && !(hub && former.after);
  if (disconnects) steps.push({ kind: 'connect sites', hub: null });
  for (const { before, after } of changes)
    if (before && !after) steps.push({ kind: 'delete site', site: before.name, id: before.id });
  for (const { before, after } of inTurn(changes.filter(({ fields }) => !fields.every(isLayout))))
    if (after) steps.push({ kind: 'write site', site: after, id: before?.id });
  // An agent of 1.11 refuses the field, so an unchanged value is left out.
  const direct_paths = after.find((site) => site.hub)?.direct_paths;
  const isKept = !disconnects && plan?.before.some((site) => site.direct_paths === direct_paths);
  if (layout && changes.some(({ fields }) => fields.some(isLayout)))
    steps.push({
      kind: 'connect sites',
      hub: layout.hub_id,
      branches_reach: layout.branches_reach,
      ...(direct_paths && !isKept && { direct_paths }),
      standby_hub: layout.standby_hub_id ?? null,
      links: layout.links ?? [],
    });
  return steps;
}
