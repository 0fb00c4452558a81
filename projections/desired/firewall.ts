import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import { prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { type AnyChoice, choiceOf, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { sitesOfRoute } from '../../src/vocabulary/sites.ts';
import type { RouteView } from '../views.ts';
import {
  type ClassHead,
  type ClassRoute,
  type DesiredIptun,
  type DesiredServices,
  type ListedState,
  type Prefixes,
  READINGS,
  type StepHead,
} from './contract.ts';
import { interfaceName } from './interfaces.ts';
import type { ServiceMarks } from './marks.ts';
import { compareClasses, compareEqualPrefixes, matchesTraffic, slotOf } from './precedence.ts';
import type { Relevant } from './relevant.ts';

interface OpenClass extends ClassHead {
  /** By (source, destination): of the routes that name one pair, the one that wins. Narrowed routes by key. */
  readonly winners: Map<string, RouteView>;
}

function guardedPeers({ entries, exits }: Relevant, marks: ServiceMarks, { peers }: DesiredIptun) {
  const withReject = (services: Relevant['entries']) =>
    new Set(services.filter((service) => service.on_failure === 'reject').map(({ id }) => id));
  const [entering, leaving] = [withReject(entries), withReject(exits)];
  return peers
    .map(({ peer_id, mark, services }) => ({
      peer_id,
      mark,
      is_entry: services.some(({ service_id }) => leaving.has(service_id)),
      exit_of: services.flatMap(({ service_id }) =>
        entering.has(service_id) ? [marks.get(service_id) ?? 0] : [],
      ),
    }))
    .filter(({ is_entry, exit_of }) => is_entry || exit_of.length > 0);
}

export function firewallServices(
  relevant: Relevant,
  marks: ServiceMarks,
  iptun: DesiredIptun,
): DesiredServices['firewall'] {
  const guarded_peers = guardedPeers(relevant, marks, iptun);
  const refusing = new Set(relevant.refusing);
  const named = new Set<string>();
  return {
    services: [...relevant.entries, ...relevant.refusing].map((service) => {
      // Of two services whose ids are cut to one name the older has the interface.
      const name = service.requires_interface ? interfaceName(service.id) : null;
      const first = name !== null && !named.has(name);
      if (name !== null) named.add(name);
      return {
        service_id: service.id,
        name: service.name,
        mark: marks.get(service.id) ?? 0,
        interface_name: first ? name : null,
        on_failure: service.on_failure,
        ...(refusing.has(service) ? { rests: true } : {}),
      };
    }),
    transparent_exit: relevant.exits.some(
      (service) => service.fully_transparent || service.keep_source === true,
    ),
    ...(relevant.guarded.length > 0 ? { guarded_exit: true } : {}),
    ...(guarded_peers.length > 0 ? { guarded_peers } : {}),
  };
}

/** Groups routes into kernel maps in order of evaluation. Inside a class the order is that of the input. */
export function* listClasses(routes: Iterable<RouteView>): Work<ListedState['firewall']['classes']> {
  const open = new Map<string, OpenClass>();
  yield* forEachOf(routes, (route) => {
    if (!matchesTraffic(route)) return;
    const head = classOfRoute(route);
    const key = classKey(head);
    let one = open.get(key);
    if (one === undefined) {
      one = { ...head, winners: new Map() };
      open.set(key, one);
    }
    const pair = slotOf(route);
    const held = one.winners.get(pair);
    if (held === undefined || compareEqualPrefixes(route, held) < 0) one.winners.set(pair, route);
  });
  return [...open.values()].sort(compareRouteClasses).map(({ winners, ...head }) => ({
    ...head,
    routes: Array.from(winners.values(), toClassRoute),
  }));
}

const placeOf = ({ reads }: StepHead): number =>
  reads === undefined ? READINGS.length : READINGS.indexOf(reads);

/** Order of evaluation; the families never meet. */
export const compareRouteClasses = (a: StepHead, b: StepHead): number =>
  a.family === b.family ? compareClasses(a, b) || placeOf(a) - placeOf(b) : a.family === 'ipv4' ? -1 : 1;

/** The class a route belongs to. */
export function classOfRoute(route: Prefixes & AnyChoice & Pick<ClassHead, 'site_length'>): ClassHead {
  const { source_cidr: source, dest_cidr: dest, site_length } = route;
  const head: ClassHead = {
    family: (source ?? dest ?? '').includes(':') ? 'ipv6' : 'ipv4',
    source_length: source === null ? null : prefixLength(source),
    dest_length: dest === null ? null : prefixLength(dest),
    ...(site_length !== undefined && { site_length }),
  };
  return isNarrowed(route) ? { ...head, narrowed: true } : head;
}

export const classKey = ({
  family,
  source_length,
  dest_length,
  narrowed,
  reads,
  site_length,
}: StepHead): string =>
  `${family} ${source_length} ${dest_length}${narrowed ? ' narrowed' : reads === undefined ? '' : ` ${reads}`}${site_length === undefined ? '' : ` in ${site_length}`}`;

const toClassRoute = (route: RouteView): ClassRoute => ({
  key: route.key,
  number: route.id,
  service_id: route.service_id,
  source_cidr: route.source_cidr,
  dest_cidr: route.dest_cidr,
  ...sitesOfRoute(route),
  ...(isNarrowed(route) && { ...choiceOf(route), priority: route.priority }),
});
