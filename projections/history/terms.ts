/** The sites, their gateways and networks, the routes and the access rules, each with the time in which it was in force. */

import type { StoredEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { BRANCHES_APART, INTERNET_ONLY } from '../../src/vocabulary/access.ts';
import type { RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { choiceSuffix } from '../../src/vocabulary/net/route-choice.ts';
import type { WordedRule } from '../../src/vocabulary/text/access-text.ts';
import { timeOf } from '../../src/vocabulary/time/hlc.ts';
import { internetOnlyRule } from '../access/internet.ts';
import { KEEP_BRANCHES_APART } from '../access/policy.ts';
import { Fold } from '../fold.ts';
import { compareStamps } from '../folds/stamp.ts';
import type { Stretch } from './stretches.ts';

/** A value, the time in which it held, and the event that set it. */
export interface Term<Value> extends Stretch {
  readonly key: string;
  readonly value: Value;
  readonly event: StoredEvent;
  readonly endedBy?: StoredEvent;
}

/** `source` and `destination` are each a network or the ID of a site. Null matches any address. */
export interface RouteTerms {
  readonly service_id: string;
  readonly entry: string;
  readonly exit: string;
  readonly source: string | null;
  readonly destination: string | null;
  /** The protocol, the ports and the exceptions, in words. */
  readonly choice: string;
  /** One of the two of a connection to the internet. The table of sites keeps all traffic to a site from it. */
  readonly isToInternet?: true;
}

/** Each list is in the order in which its terms began. */
export interface Terms {
  /** By site. */
  readonly sites: readonly Term<true>[];
  /** By peer: its site, or null. */
  readonly hosts: readonly Term<string | null>[];
  /** By site, or by a peer without one. */
  readonly networks: readonly Term<{ readonly owner: string; readonly cidr: string }>[];
  readonly routes: readonly Term<RouteTerms>[];
  readonly rules: readonly Term<WordedRule & { readonly reason?: string | null }>[];
  /** At the end of the log. */
  readonly fold: Fold;
}

function createTracker<Value>() {
  const all: Term<Value>[] = [];
  const open = new Map<string, { readonly term: (typeof all)[number]; readonly text: string }>();
  /** Undefined ends the term. */
  function set(key: string, value: Value | undefined, event: StoredEvent): void {
    const [last, text] = [open.get(key), JSON.stringify(value)];
    if (last?.text === text) return;
    const from = timeOf(event.hlc);
    if (last) Object.assign(last.term, { until: from, endedBy: event });
    if (value === undefined) return void open.delete(key);
    const term = { key, value, event, from, until: Number.POSITIVE_INFINITY };
    all.push(term);
    open.set(key, { term, text });
  }
  /** Ends every other term. */
  function setAll(values: ReadonlyMap<string, Value>, event: StoredEvent): void {
    for (const key of new Set([...open.keys(), ...values.keys()])) set(key, values.get(key), event);
  }
  return { all, set, setAll };
}

const OF_SITES = /^(site\.|peer\.(registered|admitted|left|removed|site_set|client_networks_set)$)/;

/** The routes of a service end with it, and begin anew with another entry or exit. */
const endsRoutes = ({ type, data }: StoredEvent): boolean =>
  type === 'service.deleted' ||
  (type === 'service.updated' && ['source_peer_id', 'target_peer_id'].some((end) => end in Object(data)));

/** The event that records an expiry may be late or missing. */
function endingOnTime(term: Terms['rules'][number]): Terms['rules'][number] {
  const { endedBy: _, ...rest } = term;
  const end = Date.parse(term.value.expires_at ?? '');
  return end <= term.until ? { ...rest, until: Math.max(term.from, end) } : term;
}

export function termsIn(log: Pick<LogReader, 'stored' | 'claims'>): Terms {
  type Tracked<Name extends Exclude<keyof Terms, 'fold'>> = Terms[Name][number]['value'];
  const fold = new Fold(log.claims());
  const [sites, hosts, networks, routes, rules] = [
    createTracker<Tracked<'sites'>>(),
    createTracker<Tracked<'hosts'>>(),
    createTracker<Tracked<'networks'>>(),
    createTracker<Tracked<'routes'>>(),
    createTracker<Tracked<'rules'>>(),
  ];

  function followSites(event: StoredEvent): void {
    const { all, layout, get } = fold.sites();
    const peers = fold.peers.list();
    const owners = [
      ...all,
      ...peers.flatMap(({ id, site_id, client_networks = [] }) =>
        get(site_id) ? [] : { id, networks: client_networks },
      ),
    ];
    const owned = owners.flatMap(({ id: owner, networks }) => networks.map((cidr) => ({ owner, cidr })));
    sites.setAll(new Map(all.map(({ id }) => [id, true])), event);
    hosts.setAll(new Map(peers.map(({ id, site_id }) => [id, get(site_id)?.id ?? null])), event);
    networks.setAll(new Map(owned.map((one) => [`${one.owner} ${one.cidr}`, one])), event);
    rules.set(BRANCHES_APART, layout?.branches_reach === 'hub' ? KEEP_BRANCHES_APART : undefined, event);
    rules.set(INTERNET_ONLY, internetOnlyRule(fold.sites()), event);
  }

  function followRoute(key: RouteKey, event: StoredEvent): void {
    const route = fold.routes.get(key);
    const service = route && fold.services.get(route.service_id);
    const terms = service && {
      ...{ service_id: service.id, entry: service.source_peer_id, exit: service.target_peer_id },
      source: route.source_site_id ?? route.source_cidr,
      destination: route.dest_site_id ?? route.dest_cidr,
      choice: choiceSuffix(route),
      ...(route.is_derived && service.connects?.to_internet && ({ isToInternet: true } as const)),
    };
    routes.set(key, terms, event);
  }

  /** The term lacks the rule's number, which changes if an older rule with the same one arrives. */
  function followRule(event: StoredEvent): void {
    const { id: _, ...rule } = fold.access.get(event.entity) ?? { id: undefined };
    rules.set(event.entity, 'action' in rule ? rule : undefined, event);
  }

  /** The last event of the present request about each route. Traffic never meets a state between two events of one request. */
  const touched = new Map<RouteKey, StoredEvent>();
  let request: string | undefined;
  /** The last event of the present request that may have changed the connections between the sites. */
  let ofSites: StoredEvent | undefined;
  let connections = fold.connections();
  function endRequest(): void {
    const [was, cause] = [connections, ofSites];
    if (cause !== undefined) {
      connections = fold.connections();
      followSites(cause);
    }
    for (const [id, one] of cause ? [...was.byId, ...connections.byId] : [])
      for (const { key } of was.byId.get(id) === connections.byId.get(id)
        ? []
        : fold.routes.ofService(id).concat(one.routes))
        touched.set(key, cause as StoredEvent);
    ofSites = undefined;
    for (const [key, event] of touched) followRoute(key, event);
    touched.clear();
  }
  // The order of the log differs from host to host, and changes with a restore.
  for (const event of [...log.stored({ stream: 'config' })].flat().sort(compareStamps)) {
    const { type, entity, correlation_id } = event;
    if (correlation_id !== request) endRequest();
    request = correlation_id;
    if (endsRoutes(event))
      for (const { key } of fold.routes.ofService(entity as ServiceId)) touched.set(key, event);
    fold.apply(event);
    if (entity.startsWith('rte_')) touched.set(entity as RouteKey, event);
    if (OF_SITES.test(type) || (type === 'service.connection_set' && ofSites === undefined)) ofSites = event;
    if (type.startsWith('access.')) followRule(event);
  }
  endRequest();
  return {
    ...{ sites: sites.all, hosts: hosts.all, networks: networks.all },
    ...{ routes: routes.all, rules: rules.all.map(endingOnTime), fold },
  };
}
