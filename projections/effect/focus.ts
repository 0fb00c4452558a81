/** Makes a small change cheap in a large cluster: routes to other destinations cannot take the traffic of a changed one. Pure. */

import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import { type Bits, bitsOf } from '../../src/vocabulary/net/cidr.ts';
import { destinationOf } from '../../src/vocabulary/net/route-choice.ts';
import { nests } from './box.ts';
import { isSameRoute, isSameService, type RoutedRoute, type Routing } from './routing.ts';

/** Each route is compared with so many destinations at most. */
const MAX_FOCUS = 32;

/** Holds every route that only one list has. It is short if the lists have the same order, with new routes at the end. */
function* differing(
  before: readonly RoutedRoute[],
  after: readonly RoutedRoute[],
): Work<readonly RoutedRoute[]> {
  const gone: RoutedRoute[] = [];
  let next = 0;
  yield* forEachOf(before === after ? [] : before, (route) => {
    if (isSameRoute(route, after[next])) next += 1;
    else gone.push(route);
  });
  return before === after ? [] : gone.concat(after.slice(next));
}

/** Both states with only the routes whose destination overlaps that of a changed route, or one of `also`. */
export function* focused(
  before: Routing,
  after: Routing,
  also: readonly Bits[],
): Work<readonly [Routing, Routing]> {
  const unpaired = new Map(after.map((one) => [one.service.id, one]));
  const changed: (readonly RoutedRoute[])[] = [];
  for (const was of before) {
    const is = unpaired.get(was.service.id);
    const isTwin = is !== undefined && isSameService(was, is) && was.isAtHub === is.isAtHub;
    if (isTwin) unpaired.delete(was.service.id);
    changed.push(isTwin ? yield* differing(was.routes, is.routes) : was.routes);
  }
  for (const { routes } of unpaired.values()) changed.push(routes);
  if (changed.reduce((sum, { length }) => sum + length, also.length) > MAX_FOCUS) return [before, after];
  const focus = [...changed.flat().map((route) => bitsOf(destinationOf(route))), ...also];
  if (focus.length === 0) return [[], []];

  const filtered = new Map<readonly RoutedRoute[], RoutedRoute[]>();
  for (const { routes } of [...before, ...after]) {
    if (filtered.has(routes)) continue;
    const near: RoutedRoute[] = [];
    yield* forEachOf(routes, (route) => {
      const dest = bitsOf(destinationOf(route));
      if (focus.some((one) => nests(one, dest))) near.push(route);
    });
    filtered.set(routes, near);
    yield;
  }
  const narrow = (state: Routing): Routing =>
    state.map((one) => ({ ...one, routes: filtered.get(one.routes) ?? [] }));
  return [narrow(before), narrow(after)];
}
