/** The ends and the route of a connection follow from the table of sites, so the commands on services and routes refuse to change them. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { connectionOf, takesWholeSite } from '../../../projections/sites/stored-connections.ts';
import { branchOf, isToInternet } from '../../../projections/sites/table.ts';
import type { Connected, RouteView, ServiceView, Views } from '../../../projections/views.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { ALL_SITES, INTERNET } from '../../vocabulary/sites.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import { bindingEvents } from './binding.ts';

const nameOf = (views: Views, site: string): string => views.sites().nameOf(site) ?? site;
const wordOf = (views: Views, site: string): string =>
  site === ALL_SITES ? site : site === INTERNET ? 'internet' : shellWord(nameOf(views, site));

const refusal = (views: Views, one: Connected, what: string, remedy: string) =>
  new ArcticError(
    'INVALID_REQUEST',
    `cannot ${what} service ${one.service.name}: it is the connection from site ${nameOf(views, one.from)} to ${isToInternet(one) ? 'the internet' : `site ${nameOf(views, one.to)}`}. Nothing was changed. ${remedy}`,
  );

/** The hub also passes on the traffic of the other sites. */
function denyCommand(views: Views, { from, dest_site_id }: Connected): string {
  const source = from === views.sites().layout?.hub_id ? ALL_SITES : from;
  return `arctic access deny --from ${wordOf(views, source)} --to ${wordOf(views, dest_site_id)}`;
}

export function refuseDeletingConnection(views: Views, service: ServiceView): void {
  const one = connectionOf(views, service);
  if (one === undefined) return;
  const ending = isToInternet(one)
    ? `To use the site's own uplink, run 'arctic sites update ${wordOf(views, one.from)} --internet-through uplink'.`
    : !one.is_direct
      ? `To disconnect the site, run 'arctic sites delete ${wordOf(views, branchOf(one))}'.`
      : one.from === views.sites().layout?.standby_hub_id
        ? "To do without the standby hub, run 'arctic sites connect --standby-hub none'."
        : `To end the link, run 'arctic sites unlink ${wordOf(views, one.from)} ${wordOf(views, one.to)}'.`;
  throw refusal(views, one, 'delete', `To deny its traffic, run '${denyCommand(views, one)}'. ${ending}`);
}

export function refuseMovingConnection(views: Views, service: ServiceView): void {
  const one = service.connects && connectionOf(views, service);
  if (one === undefined) return;
  const remedy =
    "Its ends follow from the sites: change their gateways with 'arctic sites update', or the hubs with 'arctic sites connect'.";
  throw refusal(views, one, 'change the entry or the exits of', remedy);
}

/** The hub passes on only traffic with its clients' addresses, and the internet can answer only the hub's. */
export function refuseOtherSources(views: Views, service: ServiceView, keeps: boolean): void {
  const one = service.connects && connectionOf(views, service);
  if (one?.dest_site_id === INTERNET && keeps)
    throw refusal(
      views,
      one,
      "keep the clients' addresses in",
      'No server on the internet could reply to them.',
    );
  if (one?.dest_site_id !== ALL_SITES || keeps) return;
  const remedy = `The other branches would become unreachable. To hide the clients from the hub's servers, create a service of your own with a route --dest-site ${wordOf(views, one.to)}.`;
  throw refusal(views, one, "hide the clients' addresses in", remedy);
}

export function narrowingRefusal(views: Views, one: Connected): ArcticError {
  const widening = one.routes.some(takesWholeSite)
    ? ''
    : ` To carry all traffic again, run 'arctic routes add --service ${shellWord(one.service.name)} --dest-site ${wordOf(views, one.dest_site_id)}'.`;
  const remedy = `To restrict its traffic, run 'arctic access allow' for the traffic that you need, and then '${denyCommand(views, one)}'.`;
  return refusal(views, one, 'narrow, change or delete the route of', remedy + widening);
}

export function refuseChangingOwnRoute(views: Views, service: ServiceView, { key }: RouteView): void {
  const one = connectionOf(views, service);
  if (one?.routes.some((route) => route.key === key)) throw narrowingRefusal(views, one);
}

/** The events that end a stored narrowing, if this new route takes all traffic to the connection's far side. */
export function wideningEvents(views: Views, service: ServiceView, route: RouteView): readonly AnyNewEvent[] {
  const one = service.connects && connectionOf(views, service);
  if (
    !one ||
    one.routes.some(takesWholeSite) ||
    route.dest_site_id !== one.dest_site_id ||
    !takesWholeSite(route)
  )
    return [];
  return [
    ...one.routes
      .filter(({ key }) => views.stored.routes.get(key))
      .map(
        ({ key }): AnyNewEvent => ({ type: 'route.deleted', entity: key, data: { service_id: service.id } }),
      ),
    ...bindingEvents(views, one, service, [route]),
  ];
}
