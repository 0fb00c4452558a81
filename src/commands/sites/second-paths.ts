/** Decides on the standby hub, direct paths and links. Run it in `changingSites`. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { pairKey } from '../../../projections/sites/layout.ts';
import type { SiteLayout, Views } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { SiteId } from '../../vocabulary/brand.ts';
import type { DirectPaths } from '../../vocabulary/direct-paths.ts';
import type { DecisionContext } from '../decision.ts';
import { requireChangeable } from '../gate.ts';
import { requirePeer } from '../peers.ts';
import type { Transaction } from '../staged-views.ts';
import { requireHubGateway } from './gateways.ts';
import { invalid, requireSite } from './lookup.ts';

export const standbyEvent = (standby_hub_id: SiteId | null): AnyNewEvent => ({
  type: 'site.standby_hub_set',
  entity: 'sites',
  data: { standby_hub_id },
});

export const directPathsEvent = (direct_paths: DirectPaths): AnyNewEvent => ({
  type: 'site.direct_paths_set',
  entity: 'sites',
  data: { direct_paths },
});

export const linkEvent = (sites: readonly SiteId[], linked: boolean): AnyNewEvent => ({
  type: 'site.link_set',
  entity: 'sites',
  data: { site_ids: sites.toSorted(), linked },
});

function requireLayout(views: Views, pointer: string): SiteLayout {
  const { layout } = views.sites();
  if (layout !== undefined) return layout;
  throw invalid(pointer, "the sites are not connected. First run 'arctic sites connect'.");
}

export function* setStandbyHub({ views, add }: Transaction, named: string | null): Work {
  const site = named === null ? undefined : requireSite(views, named);
  if (site?.id === views.sites().layout?.standby_hub_id) return;
  if (site && site.id === requireLayout(views, '/standby_hub').hub_id)
    throw invalid(
      '/standby_hub',
      `site ${site.name} is the hub, and cannot be its own standby. Choose another site.`,
    );
  if (site?.gateways.length === 0)
    throw invalid(
      '/standby_hub',
      `site ${site.name} cannot be the standby hub: it has no gateway. Give it one, or choose another site.`,
    );
  for (const id of site?.gateways ?? []) requireHubGateway(requirePeer(views, id));
  yield* add([standbyEvent(site?.id ?? null)]);
}

export function* setDirectPaths({ views, add }: Transaction, wanted: DirectPaths): Work {
  if (wanted === (views.sites().layout?.direct_paths ?? 'off')) return;
  requireLayout(views, '/direct_paths');
  yield* add([directPathsEvent(wanted)]);
}

function requireBranches(views: Views, named: readonly string[], pointer: string): readonly SiteId[] {
  const { hub_id } = requireLayout(views, pointer);
  const sites = named.map((one) => requireSite(views, one));
  const [hub, [first, second]] = [sites.find(({ id }) => id === hub_id), sites];
  if (first === second)
    throw invalid(pointer, `site ${first?.name} cannot be linked with itself. Name two branches.`);
  if (hub)
    throw invalid(
      pointer,
      `site ${hub.name} is the hub, and every branch is already connected to it. Name two branches.`,
    );
  return sites.map(({ id }) => id);
}

/** Replaces all links. */
export function* setLinks({ views, add }: Transaction, named: readonly (readonly string[])[]): Work {
  const byKey = (pairs: readonly (readonly SiteId[])[]) =>
    new Map(pairs.map((pair) => [pairKey(pair), pair]));
  const present = byKey(views.sites().layout?.links ?? []);
  const wanted = byKey(named.map((pair) => requireBranches(views, pair, '/links')));
  yield* add([
    ...[...present].flatMap(([key, pair]) => (wanted.has(key) ? [] : linkEvent(pair, false))),
    ...[...wanted].flatMap(([key, pair]) => (present.has(key) ? [] : linkEvent(pair, true))),
  ]);
}

/** Returns the event that states the result, whether that is new or not. */
export function* setLink(
  { views, add }: Transaction,
  named: readonly string[],
  linked: boolean,
  context: DecisionContext,
): Work<AnyNewEvent> {
  requireChangeable(views, context);
  const pair = requireBranches(views, named, '/sites');
  const isLinked = views.sites().layout?.links?.some((one) => pairKey(one) === pairKey(pair)) ?? false;
  if (isLinked !== linked) yield* add([linkEvent(pair, linked)]);
  return linkEvent(pair, linked);
}
