/**
 * Connections follow from the table of sites, so no command creates one. This file carries the operator's settings over when a
 * change of the sites ends one connection and begins another.
 */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import { connectionName } from '../../../projections/sites/connections.ts';
import { takesWholeSite } from '../../../projections/sites/stored-connections.ts';
import { branchOf, connectionsAmong, farEndOf, isToInternet } from '../../../projections/sites/table.ts';
import type { Connected, RouteView, ServiceView, Views } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import { newRouteKey } from '../../vocabulary/ids.ts';
import { choiceOf } from '../../vocabulary/net/route-choice.ts';
import { addedOfRoute } from '../../vocabulary/route-settings.ts';
import { addedValues, SETTINGS } from '../../vocabulary/service-settings.ts';
import { settingsIn } from '../../vocabulary/setting.ts';
import { ALL_SITES } from '../../vocabulary/sites.ts';
import { freeName } from '../../vocabulary/text/free-name.ts';
import type { DecisionContext } from '../decision.ts';
import { isMember } from '../peers.ts';
import { requireUpgradedMembers } from '../release-gate.ts';
import { decideAddRoutes } from '../routes.ts';
import { decideCreateService, decideUpdateService, type ServiceChange } from '../services.ts';
import { type Transaction, transactionOn } from '../staged-views.ts';
import { bindingEvents } from './binding.ts';
import { internetEvents } from './internet.ts';
import { RETIRED, retirementEvents } from './retirement.ts';

/** Deletes the route, or its service if that has nothing else to carry. */
export function* dropRoute({ views, add }: Transaction, { key, service_id }: RouteView): Work {
  const service = views.services.get(service_id);
  if (views.routes.get(key) === undefined) return;
  const isLast = views.routes.countOf(service_id) === 1 && !service?.requires_interface && !service?.connects;
  yield* add([
    isLast
      ? { type: 'service.deleted', entity: service_id, data: {} }
      : { type: 'route.deleted', entity: key, data: { service_id } },
  ]);
}

/** Setup's one-way service would outrank the connection, and go on hiding the clients' addresses. */
function* dropOneWayRoutes(transaction: Transaction, { entry, to, dest_site_id }: Connected): Work {
  const { base, views } = transaction;
  if (dest_site_id !== ALL_SITES || base.peers.get(entry)?.site_id !== undefined) return;
  for (const { id, source_peer_id, target_peer_id, keep_source, locked } of base.services.list()) {
    if (source_peer_id !== entry || keep_source || locked || views.peers.get(target_peer_id)?.site_id !== to)
      continue;
    for (const route of views.routes.withPrefixes(id, null, null))
      if (route.dest_site_id === to && takesWholeSite(route)) yield* dropRoute(transaction, route);
  }
}

/** The connection between the same two sites, or else the one that served the same branch and direction before the hub moved. */
function predecessorOf(one: Connected, all: readonly Connected[]): Connected | undefined {
  const known = all.filter((other) => isToInternet(other) === isToInternet(one));
  if (isToInternet(one)) return known.find(({ from }) => from === one.from);
  const isToHub = ({ dest_site_id }: Connected): boolean => dest_site_id === ALL_SITES;
  return (
    known.find(
      ({ from, to, is_direct }) => from === one.from && to === one.to && is_direct === one.is_direct,
    ) ??
    known.find(
      (other) => !other.is_direct && isToHub(other) === isToHub(one) && branchOf(other) === branchOf(one),
    )
  );
}

/** A second gateway, or a new hub, gets the settings and the narrowing that the operator chose. */
function inheritance(views: Views, heir: Connected, old: Connected, context: DecisionContext) {
  const { transport_type, on_failure, bandwidth_limit_mbps, keep_source = false } = old.service;
  const { fallback_peer_ids: _, keep_source: __, ...added } = addedValues(old.service);
  const settings: ServiceChange = { transport_type, on_failure, bandwidth_limit_mbps, ...added };
  // A connection of 1.11 may have a value that no command gives it any more.
  const sources: AnyNewEvent = {
    type: 'service.keep_source_set',
    entity: heir.service.id,
    data: { keep_source },
  };
  const narrowed = old.routes.map((route) => ({ ...route, key: newRouteKey(context.ids) }));
  return [
    ...(old.routes.some(takesWholeSite) ? [] : bindingEvents(views, heir, heir.service, narrowed)),
    ...decideUpdateService(views, heir.service.id, settings, context).events,
    ...(keep_source === Boolean(heir.service.keep_source) ? [] : [sources]),
  ];
}

/** The routes that an operator added to an ended connection stay, in a service of their own. */
function* keepAddedRoutes(
  { base, views, events, add }: Transaction,
  service: ServiceView,
  context: DecisionContext,
): Work {
  const added = base.routes.ofService(service.id).filter(({ is_derived }) => !is_derived);
  if (added.length === 0 && !service.requires_interface) return;
  const deleted = new Set(events.flatMap(({ type, entity }) => (type === 'route.deleted' ? entity : [])));
  const routes = added.filter(({ key }) => !deleted.has(key));
  const entry = views.peers.get(service.source_peer_id);
  const [target_peer_id, ...fallback_peer_ids] = namedExits(service).filter((id) =>
    isMember(views.peers.get(id)),
  );
  const hasClients = isMember(entry) && (!service.keep_source || Boolean(entry?.client_networks?.length));
  if ((routes.length === 0 && !service.requires_interface) || !hasClients || target_peer_id === undefined)
    return;
  // A later connection between the same ends needs the name.
  const name = freeName(
    connectionName(service.name, 'routes'),
    views.services.list().map((one) => one.name),
  );
  // Interfaces are named by the time in a service's id, so each service gets a millisecond of its own.
  const at = { ...context, now: context.now + events.length };
  const settings = { ...settingsIn(SETTINGS, service), name, target_peer_id, fallback_peer_ids };
  const created = decideCreateService(views, settings, at, true);
  yield* add(created.events);
  const copies = routes.map(
    ({ priority, source_cidr, dest_cidr, source_site_id, dest_site_id, ...route }) => ({
      ...{
        priority,
        source_cidr,
        dest_cidr,
        source_site: source_site_id ?? null,
        dest_site: dest_site_id ?? null,
      },
      ...choiceOf(route),
      ...addedOfRoute(({ field }) => route[field] ?? null),
    }),
  );
  yield* add((yield* decideAddRoutes(views, created.result, copies, context)).events);
}

/** Run it last in a transaction that changes gateways or the layout. */
export function* carrySettingsOver(transaction: Transaction, context: DecisionContext): Work {
  const { base, views, add } = transaction;
  const [was, is] = [base.connections().byId, views.connections().byId];
  const known = [...was.values()];
  const ended = new Set(known.filter(({ service }) => !is.has(service.id)));
  const begun = [...is.values()].filter(({ service }) => !was.has(service.id));
  const events: AnyNewEvent[] = [];
  for (const one of begun) {
    yield;
    // An adopted service has settings of its own.
    if (views.stored.records().get(one.service.id)?.binding) continue;
    const replaced = [...ended].find((other) => other.from === one.from && farEndOf(other) === farEndOf(one));
    const old = replaced ?? predecessorOf(one, known);
    if (replaced && ended.delete(replaced))
      events.push(...bindingEvents(base, one, replaced.service, replaced.routes));
    else if (old) events.push(...inheritance(views, one, old, context));
  }
  // A later connection between the same ends then gets another ID, and none of these settings.
  for (const { service } of ended) events.push({ type: 'service.deleted', entity: service.id, data: {} });
  yield* add(events);
  for (const one of begun) yield* dropOneWayRoutes(transaction, one);
  for (const { service } of ended) yield* keepAddedRoutes(transaction, service, context);
}

/** Runs a decision that may change the connections. While a member runs 1.11, only the others are possible. */
export function* changingSites<Result>(
  outer: Transaction,
  context: DecisionContext,
  decide: (transaction: Transaction) => Work<Result>,
): Work<Result> {
  yield* outer.add(retirementEvents(outer.views));
  const transaction = transactionOn(outer.views);
  const result = yield* decide(transaction);
  const { base, views, add } = transaction;
  const textIn = (state: Views): string => JSON.stringify(connectionsAmong(state.sites()));
  if (
    !views.sites().hasTable &&
    (textIn(base) !== textIn(views) || (views.sites().layout && !base.sites().layout))
  ) {
    requireUpgradedMembers(views, [RETIRED]);
    yield* add([RETIRED]);
  }
  yield* carrySettingsOver(transaction, context);
  yield* add(internetEvents(base, views));
  yield* outer.add(transaction.events);
  return result;
}
