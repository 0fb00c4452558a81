import type { AnyNewEvent } from '../../events/envelope.ts';
import { linkBetween } from '../../projections/sites/links.ts';
import type { Views } from '../../projections/views.ts';
import type { Work } from '../scheduling/slices.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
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
import { type LayoutSettings, setLayout } from './sites/layout.ts';
import { markEvent, relink } from './sites/links.ts';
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
  for (const [index, change] of changes.entries()) {
    if (index > 0) yield;
    // Interfaces are named by the time in a service's id, to the millisecond: each gets one of its own.
    const at = { ...context, now: context.now + index };
    try {
      yield* transaction.add(
        yield* decideOne(transaction, change, change.kind === 'create_service' ? at : context, keepsServices),
      );
    } catch (error) {
      throw error instanceof ArcticError ? located(error, index) : error;
    }
  }
  if (!keepsServices)
    yield* relink(
      transaction,
      context,
      changes.some(({ kind }) => kind === 'connect_sites'),
    );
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
      const { events, result } = decideCreateService(views, change.settings, context);
      if (change.routes.length === 0) return events;
      yield* add(events);
      const service = change.connects_sites ? views.services.get(result) : undefined;
      const link = service && linkBetween(views, service);
      if (link) yield* add([markEvent(result, link.dest_site_id)]);
      return (yield* addRoutes(result, change.routes)).events;
    }
    case 'update_service':
      return decideUpdateService(views, change.id, change.settings, context).events;
    case 'delete_service':
      return decideDeleteService(views, change.id, context).events;
    case 'add_routes':
      return (yield* addRoutes(change.service, change.routes)).events;
    case 'update_route':
      return decideUpdateRoute(views, change.service, change.number, change.settings, context).events;
    case 'delete_route':
      return decideDeleteRoute(views, change.service, change.number, context).events;
  }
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
