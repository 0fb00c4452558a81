import { addsRule } from '../../events/access-rules.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { isInternetRoute } from '../../projections/sites/connections.ts';
import { connectionsIn, takesWholeSite } from '../../projections/sites/stored-connections.ts';
import { isToInternet } from '../../projections/sites/table.ts';
import type { RouteView, Views } from '../../projections/views.ts';
import type { Work } from '../scheduling/slices.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { ALL_SITES } from '../vocabulary/sites.ts';
import { requireEffect } from './access/idle.ts';
import { requireRulesSurvive } from './access/real-addresses.ts';
import { decideAddRule, decideDeleteRule } from './access/rules.ts';
import type { RuleSettings } from './access/terms.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { decideUpdatePeer, type UpdatePeerCommand } from './peers.ts';
import {
  decideAddRoutes,
  decideDeleteRoute,
  decideUpdateRoute,
  type RouteName,
  type RouteSettings,
  withIpv6Twins,
} from './routes.ts';
import {
  decideCreateService,
  decideDeleteService,
  decideUpdateService,
  type ServiceChange,
} from './services.ts';
import { changingSites } from './sites/connections.ts';
import { narrowingRefusal } from './sites/fixed-parts.ts';
import { type LayoutSettings, setLayout } from './sites/layout.ts';
import { invalid } from './sites/lookup.ts';
import type { SiteSettings } from './sites/settings.ts';
import { createSite, deleteSite, updateSite } from './sites/sites.ts';
import { type Transaction, transactionOn } from './staged-views.ts';

/** One of several changes that are made together. */
export type Change =
  | { readonly kind: 'create_site'; readonly settings: SiteSettings }
  | { readonly kind: 'update_site'; readonly id: string; readonly settings: SiteSettings }
  | { readonly kind: 'delete_site'; readonly id: string }
  | { readonly kind: 'connect_sites'; readonly settings: LayoutSettings }
  | { readonly kind: 'add_access_rule'; readonly settings: RuleSettings }
  | { readonly kind: 'delete_access_rule'; readonly id: string }
  | { readonly kind: 'update_peer'; readonly id: PeerId; readonly settings: UpdatePeerCommand }
  | {
      readonly kind: 'create_service';
      readonly settings: ServiceChange & { readonly target_peer_id: string };
      readonly routes: readonly RouteSettings[];
      /** It creates nothing, but changes the connection that has these ends. */
      readonly connects_sites?: boolean;
    }
  | { readonly kind: 'update_service'; readonly id: ServiceId; readonly settings: ServiceChange }
  | { readonly kind: 'delete_service'; readonly id: ServiceId }
  | { readonly kind: 'add_routes'; readonly service: ServiceId; readonly routes: readonly RouteSettings[] }
  | {
      readonly kind: 'update_route';
      readonly service: ServiceId;
      readonly number: RouteName;
      readonly settings: Partial<RouteSettings>;
    }
  | { readonly kind: 'delete_route'; readonly service: ServiceId; readonly number: RouteName };

/**
 * Several changes in their order as one decision, each seeing what those before it make: all of them, or none. A refusal is
 * that of the first change that cannot be made, with its index in the pointer of every detail (`/changes/3/...`).
 */
export function* decideChanges(
  views: Views,
  changes: readonly Change[],
  context: DecisionContext,
  keepsServices = false,
): Work<Decision<null>> {
  const transaction = transactionOn(views);
  function* deciding(on: Transaction, from: number, until: number): Work {
    for (const [offset, change] of changes.slice(from, until).entries()) {
      const index = from + offset;
      if (index > 0) yield;
      // Interfaces are named by the time in a service's id, to the millisecond: each gets one of its own.
      const at = { ...context, now: context.now + index };
      try {
        yield* on.add(
          yield* decideOne(on, change, change.kind === 'create_service' ? at : context, keepsServices),
        );
      } catch (error) {
        throw error instanceof ArcticError ? located(error, index) : error;
      }
    }
  }
  // The connections follow all changes of sites at once, so one that ends and begins again keeps its settings.
  const isOfSites = ({ kind }: Change): boolean => /_sites?$/.test(kind);
  const [first, end] = [Math.max(0, changes.findIndex(isOfSites)), changes.findLastIndex(isOfSites) + 1];
  yield* deciding(transaction, 0, first);
  if (end > 0) yield* changingSites(transaction, context, (inner) => deciding(inner, first, end));
  yield* deciding(transaction, end, changes.length);
  if (end > 0) requireRulesSurvive(views.sites(), transaction.views);
  const added = new Set(transaction.events.filter(addsRule).map(({ entity }) => entity));
  // The deletion of a site rewrites rules, and must not fail for that.
  for (const rule of changes.some(({ kind }) => kind === 'delete_site')
    ? []
    : transaction.views.accessRules())
    if (added.has(rule.key)) {
      requireEffect(transaction.views, rule, true);
      yield;
    }
  return { events: transaction.events, result: null };
}

/** Returns the events that it has not added to the transaction itself. */
function* decideOne(
  transaction: Transaction,
  change: Change,
  context: DecisionContext,
  keepsServices: boolean,
): Work<readonly AnyNewEvent[]> {
  const { views, add } = transaction;
  const addRoutes = (id: ServiceId, routes: readonly RouteSettings[]) =>
    decideAddRoutes(views, id, keepsServices ? routes : withIpv6Twins(views, id, routes), context);
  switch (change.kind) {
    case 'create_site':
      yield* createSite(transaction, change.settings, context);
      return [];
    case 'update_site':
      yield* updateSite(transaction, change.id, change.settings, context);
      return [];
    case 'delete_site':
      yield* deleteSite(transaction, change.id, context, keepsServices);
      return [];
    case 'connect_sites':
      yield* setLayout(transaction, change.settings, context);
      return [];
    case 'add_access_rule':
      return decideAddRule(views, change.settings, context).events;
    case 'delete_access_rule':
      return decideDeleteRule(views, change.id, context).events;
    case 'update_peer':
      return decideUpdatePeer(views, change.id, change.settings, context).events;
    case 'create_service': {
      if (change.connects_sites) return yield* decideConnection(transaction, change, context);
      const { events, result } = decideCreateService(views, change.settings, context);
      if (change.routes.length === 0) return events;
      yield* add(events);
      return (yield* addRoutes(result, change.routes)).events;
    }
    case 'update_service':
      return decideUpdateService(views, change.id, change.settings, context).events;
    case 'delete_service':
      return decideDeleteService(views, change.id, context).events;
    case 'add_routes': {
      const service =
        views.services.get(change.service) ??
        views.services.list().find(({ name }) => name === change.service);
      return (yield* addRoutes(service?.id ?? change.service, change.routes)).events;
    }
    case 'update_route':
      return decideUpdateRoute(views, change.service, change.number, change.settings, context).events;
    case 'delete_route':
      return decideDeleteRoute(views, change.service, change.number, context).events;
  }
}

/** An earlier change of the transaction may have begun the connection, so the caller cannot know its ID. */
function* decideConnection(
  { views, add }: Transaction,
  { settings, routes }: Extract<Change, { kind: 'create_service' }>,
  context: DecisionContext,
): Work<readonly AnyNewEvent[]> {
  const { source_peer_id, target_peer_id, fallback_peer_ids: _, ...chosen } = settings;
  const site = views.peers.get(target_peer_id as PeerId)?.site_id;
  // The caller names the ends and the routes, and only the routes tell the two connections to the hub apart.
  const isForInternet =
    routes.some(isInternetRoute) && !routes.some(({ dest_site }) => dest_site === ALL_SITES);
  const connection = connectionsIn(views).find(
    (one) => one.entry === source_peer_id && one.to === site && isToInternet(one) === isForInternet,
  );
  if (connection === undefined)
    throw invalid(
      '/connects_sites',
      "the sites of these two peers have no connection. Check 'arctic sites list'.",
    );
  const { service, dest_site_id } = connection;
  const far = [dest_site_id, views.sites().nameOf(dest_site_id)];
  const added = routes.filter(({ dest_site, source_site, ...route }) =>
    isForInternet
      ? !isInternetRoute({ ...route, source_site })
      : !(
          dest_site &&
          far.includes(dest_site) &&
          !source_site &&
          takesWholeSite(route as Partial<RouteView>)
        ),
  );
  if (added.length === routes.length) throw narrowingRefusal(views, connection);
  yield* add(decideUpdateService(views, service.id, chosen, context).events);
  return (yield* decideAddRoutes(views, service.id, added, context)).events;
}

function located(error: ArcticError, index: number): ArcticError {
  const details = error.details.length > 0 ? error.details : [{ pointer: '', message: error.message }];
  return new ArcticError(
    error.code,
    error.message,
    details.map(({ pointer, message }) => ({ pointer: `/changes/${index}${pointer}`, message })),
    { cause: error },
  );
}
