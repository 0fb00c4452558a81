/**
 * Separates the connections between sites from the services of a plan. The agent derives them, so a plan changes only the settings
 * and the added routes of those that a file lists. Pure.
 */

import { isInternetRoute } from '../../../projections/sites/connections.ts';
import { isToInternet } from '../../../projections/sites/table.ts';
import { ALL_SITES, INTERNET } from '../../../src/vocabulary/sites.ts';
import { configurationFailure } from '../../failure.ts';
import type { ServiceState } from '../cluster-state.ts';
import type { Change, ChangeService, PlanRequest, WantedService } from '../plan.ts';
import type { RouteSpec } from '../spec.ts';
import type { SitePlan } from './plan.ts';
import {
  isLinkRoute,
  type Link,
  linkDefaults,
  linkName,
  linkRoute,
  linkRoutes,
  linksOf,
  servesLink,
} from './spec.ts';

interface Planned {
  readonly link: Link;
  readonly present: ServiceState | undefined;
  readonly listed: WantedService | undefined;
}

export interface ConnectionPlan {
  /** The other services, of the request and of the cluster. */
  readonly wanted: readonly WantedService[];
  readonly current: readonly ServiceState[];
  /** A listed connection needs the name of these services, as when a cluster moves to sites. */
  readonly displaced: ReadonlySet<ServiceState>;
  readonly changes: readonly Change[];
  readonly warnings: readonly string[];
}

type Differ = (wanted: WantedService, before: ServiceState | undefined) => readonly Change[];

const ENDS: readonly string[] = ['source_peer', 'target_peer', 'fallback_peers'];

const isOwn = (route: RouteSpec, far: string | undefined): boolean =>
  far === INTERNET
    ? isInternetRoute(route)
    : far !== undefined &&
      route.dest_site === far &&
      route.priority <= linkRoute({ is_direct: true }).priority;

/** A listed connection, with the exits and the route that the agent derives. */
function completed(link: Link, listed: WantedService): WantedService {
  const { target_peer, fallback_peers } = linkDefaults(link);
  if (isToInternet(link)) {
    const routes = [...linkRoutes(link), ...listed.routes.filter((route) => !isInternetRoute(route))];
    return { ...listed, target_peer, fallback_peers, routes };
  }
  const own = linkRoute(link);
  const routes = listed.routes.map((route) =>
    isLinkRoute(route, link.dest_site_id) ? { ...route, ...own } : route,
  );
  const hasRoute = listed.narrowed || routes.some((route) => isLinkRoute(route, link.dest_site_id));
  return { ...listed, target_peer, fallback_peers, routes: hasRoute ? routes : [...routes, own] };
}

const narrowingFailure = (name: string) =>
  configurationFailure(
    `service '${name}' connects two sites, and cannot be narrowed. Nothing was changed. Remove its routes to sites and any 'narrowed: true', and restrict the traffic under 'access'.`,
  );

/** The part of a change that the agent does not derive. A stored narrowing stays, or ends with the route to the whole far side. */
function stated(change: ChangeService, { link }: Planned): readonly Change[] {
  const { before, after, routes } = change;
  const [was, is] = [before.connects?.far, link.dest_site_id];
  const isWidened = before.narrowed && !after.narrowed;
  const touchesOwn =
    routes.added.some((one) => isOwn(one, is)) || routes.removed.some((one) => isOwn(one, was));
  if (after.narrowed && (!before.narrowed || (was === is && touchesOwn))) throw narrowingFailure(after.name);
  const fields = change.fields.filter(({ field }) => !ENDS.includes(field));
  const kept = {
    added: routes.added.filter((one) => isWidened || !isOwn(one, is)),
    changed: routes.changed.filter((one) => !isOwn(one.before, was)),
    removed: routes.removed.filter((one) => !isOwn(one, was)),
  };
  return [fields, ...Object.values(kept)].some(({ length }) => length > 0)
    ? [{ ...change, fields, routes: kept }]
    : [];
}

function plannedConnections(
  request: PlanRequest,
  current: readonly ServiceState[],
  sites: SitePlan,
): readonly Planned[] {
  const idOf = new Map(sites.after.map(({ name, id }) => [name, id]));
  const byKey = new Map(
    current.flatMap((one) =>
      one.connects
        ? [
            [
              `${one.source_peer} ${one.connects.site_id} ${one.connects.to_internet ? INTERNET : one.connects.to_site_id}`,
              one,
            ],
          ]
        : [],
    ),
  );
  const ordinary = new Set(current.flatMap(({ name, connects }) => (connects ? [] : name)));
  const byEntry = Map.groupBy(request.services, ({ source_peer }) => source_peer);
  return linksOf(sites.after).map((link) => {
    const present = byKey.get(
      `${link.entry} ${idOf.get(link.from)} ${isToInternet(link) ? INTERNET : idOf.get(link.to)}`,
    );
    const own = byEntry.get(link.entry) ?? [];
    const serving = own.filter((one) => servesLink(link, one) && !(present && ordinary.has(one.name)));
    const named = (all: readonly WantedService[], name: string | undefined) =>
      all.find((one) => one.name === name);
    // A file without `sites` knows a connection only by its name.
    const listed = named(request.sites ? serving : own, present?.name) ?? named(serving, linkName(link));
    return { link, present, listed: listed ?? serving[0] };
  });
}

/** The entry of an exported connection would become a service, and hold all its traffic at the former exit. */
function refuseLeftovers(wanted: readonly WantedService[], current: readonly ServiceState[]): void {
  const byName = new Map(current.map((one) => [one.name, one]));
  for (const { name, routes } of wanted) {
    const far = byName.get(name)?.connects?.far;
    if ((far !== INTERNET && far !== ALL_SITES) || !routes.some((route) => isOwn(route, far))) continue;
    throw configurationFailure(
      `service '${name}' is a connection to the hub, and this file ends or moves that connection. Nothing was changed. ` +
        "Remove the entry from 'services'. If the hub moves, you can instead set its target_peer to the new hub.",
    );
  }
}

export function planConnections(
  request: PlanRequest,
  current: readonly ServiceState[],
  sites: SitePlan,
  differ: Differ,
): ConnectionPlan {
  const all = plannedConnections(request, current, sites);
  const [changes, warnings]: [Change[], string[]] = [[], []];
  for (const one of all.filter(({ link }) => link.exits.length > 0)) {
    const { link, present, listed } = one;
    // The agent carries a stored narrowing over by itself.
    if (listed === undefined || (request.isPast && listed.narrowed)) continue;
    for (const change of differ(completed(link, listed), present)) {
      if (change.kind !== 'service') continue;
      if (change.action === 'change') changes.push(...stated(change, one));
      else if (listed.narrowed) throw narrowingFailure(listed.name);
      else if (change.action === 'add')
        changes.push({ ...change, service: { ...change.service, isConnection: true } });
    }
    const ignored =
      listed.fallback_peers?.filter((peer) => ![...link.exits, ...link.relays].includes(peer)) ?? [];
    if (ignored.length > 0 && !request.isPast)
      warnings.push(
        `the fallback exits of '${listed.name}' follow from the sites, so ${ignored.join(', ')} is ignored`,
      );
  }
  const listed = new Set(all.map((one) => one.listed));
  const wanted = request.services.filter((one) => !listed.has(one) && !one.isConnection);
  if (!request.isPast && all.length > 0) refuseLeftovers(wanted, current);
  const names = new Set(all.map((one) => one.listed?.name));
  const others = current.filter(({ connects }) => connects === undefined);
  return {
    wanted,
    current: others,
    displaced: new Set(others.filter(({ name }) => names.has(name))),
    changes,
    warnings,
  };
}
