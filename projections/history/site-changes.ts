/** Tells a request by what it did to the sites, such as `site paris: +10.1.20.0/24`. Its first event seldom says that. */

import { CATALOGUE } from '../../events/catalogue.ts';
import type { AnyEvent, StoredEvent } from '../../events/envelope.ts';
import { isChecked } from '../../events/gate/gate.ts';
import { ADDS_ROUTE } from '../../events/log/outline.ts';
import { describeEvent, type NameOf, printable } from '../../events/text/describe.ts';
import { labelOf, valueText } from '../../events/text/narration.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../src/vocabulary/brand.ts';
import { ADDED_SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import { timeOf } from '../../src/vocabulary/time/hlc.ts';
import { Fold } from '../fold.ts';
import { connectionPriority } from '../sites/connections.ts';
import { hasDeparted } from '../sites/view.ts';
import type { PeerView, SitesView, SiteView, Views } from '../views.ts';
import type { History } from './life.ts';
import { impliedPages } from './service-events.ts';

/** The events of one request are no further apart. */
export const REQUEST_MS = 5_000;

export interface SiteChange {
  readonly text: string;
  /** Whether the text stands for this event of the request. */
  covers(event: StoredEvent): boolean;
}

const FOLDED = Object.keys(CATALOGUE).filter((type) => /^(peer|site)\./.test(type));
/** The state of a site shows what these events did. Every other event of a site is told in its own words. */
const OF_STATE = new Set<string>([
  ...['site.created', 'site.updated', 'site.deleted', 'site.networks_blocked', 'site.networks_declared'],
  ...['peer.site_set', 'peer.client_networks_set'],
  ...ADDED_SITE_SETTINGS.map(({ added }) => added.event),
]);
/** Part of a gateway's arrival or departure. */
const OF_MEMBERSHIP = ['peer.admitted', 'peer.removed', 'peer.left', 'peer.limited'];

export const mayChangeSites = ({ type }: StoredEvent): boolean =>
  /^site\.|^peer\.(site_set|client_networks_set|removed|left)$/.test(type);

const signed = (before: readonly string[], after: readonly string[], label = ''): readonly string[] => [
  ...after.filter((one) => !before.includes(one)).map((one) => `+${label}${one}`),
  ...before.filter((one) => !after.includes(one)).map((one) => `-${label}${one}`),
];

function gatewayTexts(
  before: readonly PeerId[],
  after: readonly PeerId[],
  peers: Views['peers'],
  name: NameOf,
) {
  const gone = before.filter((id) => !after.includes(id));
  const come = after.filter((id) => !before.includes(id));
  const [old, successor] = [gone[0], come[0] && peers.get(come[0])];
  if (old && successor && gone.length + come.length === 2)
    return [
      `gateway ${name(old)} replaced by ${name(old) === name(successor.id) ? 'a new host' : name(successor.id)} at ${successor.address}`,
    ];
  return [
    ...come.map((id) => `+gateway ${name(id)}`),
    ...gone.map((id) => {
      const peer = peers.get(id);
      if (peer === undefined || !hasDeparted(peer)) return `-gateway ${name(id)}`;
      return `gateway ${name(id)} ${peer.membership === 'left' ? 'left' : 'removed from'} the cluster`;
    }),
  ];
}

const EMPTY = { networks: [], gateways: [], shared_address: null };

function siteText(
  before: SiteView | undefined,
  after: SiteView | undefined,
  peers: Views['peers'],
  name: NameOf,
): string | undefined {
  if (after === undefined)
    return (
      before &&
      [`site ${name(before.id)} deleted`, signed(before.networks, []).join(', ') || []].flat().join(': ')
    );
  const old: Partial<SiteView> & Pick<SiteView, keyof typeof EMPTY> = before ?? EMPTY;
  const parts = [
    ...signed(old.networks, after.networks),
    ...ADDED_SITE_SETTINGS.flatMap(({ field, kind, default: usual }) => {
      const [was, is] = [old[field] ?? usual, after[field] ?? usual];
      if (kind === 'networks')
        return signed(was as string[], is as string[], `${labelOf(field).replace(/s$/, '')} `);
      return String(was) === String(is) ? [] : `${labelOf(field)} ${valueText(field, is, name)}`;
    }),
    ...gatewayTexts(old.gateways, after.gateways, peers, name),
    ...(old.shared_address === after.shared_address
      ? []
      : [`shared address ${after.shared_address ?? 'none'}`]),
  ];
  const isRenamed = before !== undefined && before.name !== after.name;
  const head = isRenamed
    ? `site ${before.name} renamed to ${after.name}`
    : `site ${name(after.id)}${before ? '' : ' created'}`;
  return parts.length > 0 ? `${head}: ${parts.join(', ')}` : isRenamed || !before ? head : undefined;
}

/** One request, while its events are folded. */
interface Draft {
  readonly before: SitesView;
  readonly peersBefore: readonly PeerView[];
  /** The sites and the peers that its events name. Each look at the peers after an event costs as much as there are peers. */
  readonly entities: Set<string>;
  readonly own: AnyEvent[];
}

/** Whether the event belongs to the upkeep of a service between sites, which every change of a gateway brings. */
function createUpkeepTest(log: History): (event: AnyEvent) => boolean {
  const known = new Map<string, boolean>();
  return ({ type, entity, data }) => {
    if (!/^(service|route)\./.test(type)) return false;
    if (type === 'service.connection_set') return true;
    if (type === 'service.updated' && Object.keys(data).some((key) => !/^(name|target_peer_id)$/.test(key)))
      return false;
    const service = ('service_id' in data ? data.service_id : entity) as ServiceId;
    if (!known.has(service)) {
      const [implied] = [...impliedPages(log, { types: ADDS_ROUTE, service })].flat();
      const [first] = log.read({ types: ADDS_ROUTE, service, limit: 1 });
      known.set(
        service,
        implied !== undefined ||
          (first?.type === 'route.site_added' &&
            first.data.priority <= connectionPriority({ is_direct: true })),
      );
    }
    return known.get(service) === true;
  };
}

/**
 * Compares the sites before and after each request, in one pass over the events of peers and sites. A request that has changed no
 * site, such as one that lost a conflict, is not in the result.
 * @param requests each by one of its events
 */
export function* siteChangesIn(
  log: History,
  nameOf: NameOf,
  requests: readonly StoredEvent[],
): Work<ReadonlyMap<StoredEvent, SiteChange>> {
  const changes = new Map<StoredEvent, SiteChange>();
  if (requests.length === 0 || log.read({ types: ['site.created'], limit: 1 }).length === 0) return changes;
  const name = (id: string): string => nameOf(id) ?? id;
  const isUpkeep = createUpkeepTest(log);
  const fold = new Fold(log.claims());

  function changeOf({ before, peersBefore, entities, own }: Draft): SiteChange | undefined {
    const after = fold.sites();
    const formerSites = new Map<string, string | undefined>(
      peersBefore.map(({ id, site_id }) => [id, site_id]),
    );
    const moves = [...entities].map(
      (id) => [formerSites.get(id), fold.peers.get(id as PeerId)?.site_id, id] as const,
    );
    const sites = new Set(moves.flat().flatMap((id) => (id?.startsWith('site_') ? id : [])));
    // These include removed peers that still held a site's networks.
    const leavers = moves.flatMap(([was, is, id]) => (was && was !== is ? id : []));
    const pairs = [...sites].map((id) => [before.get(id), after.get(id)] as const);
    const texts = pairs.flatMap(([was, is]) => siteText(was, is, fold.peers, name) ?? []);
    if (texts.length + own.length === 0) return undefined;
    // The first connection of the sites has nothing to retire.
    const told = own.filter(
      ({ type }) => type !== 'site.services_retired' || texts.length + own.length === 1,
    );
    const hasNewServices =
      own.some(({ type }) => type !== 'site.networks_released') ||
      pairs.some(([was, is]) => was?.internet_through !== is?.internet_through) ||
      pairs.some(([was, is]) => was?.name !== is?.name || String(was?.gateways) !== String(is?.gateways));
    const gateways = new Set([...leavers, ...pairs.flat().flatMap((site) => site?.gateways ?? [])]);
    return {
      text: printable([...texts, ...told.map((event) => describeEvent(event, nameOf))].join('; ')),
      covers(stored) {
        const event = log.check(stored);
        if (!isChecked(event)) return false;
        const { type, entity, data } = event;
        if (type.startsWith('site.') || (OF_STATE.has(type) && gateways.has(entity))) return true;
        if (!hasNewServices) return false;
        const isRename = type === 'peer.updated' && Object.keys(data).join() === 'name';
        if (isRename || OF_MEMBERSHIP.includes(type)) return gateways.has(entity);
        return type === 'invitation.used' || isUpkeep(event);
      },
    };
  }

  const keyOf = ({ origin, correlation_id }: StoredEvent | AnyEvent): string => `${origin} ${correlation_id}`;
  const wanted = Map.groupBy(requests, keyOf);
  /** A client may give several requests one ID, so the nearest one counts. */
  function requestOf(event: AnyEvent): StoredEvent | undefined {
    const distance = ({ hlc }: StoredEvent): number => Math.abs(timeOf(hlc) - timeOf(event.hlc));
    const [nearest] = wanted.get(keyOf(event))?.toSorted((a, b) => distance(a) - distance(b)) ?? [];
    return nearest && distance(nearest) <= REQUEST_MS ? nearest : undefined;
  }
  const drafts = new Map<StoredEvent, Draft>();
  let open: StoredEvent | undefined;
  function close(): void {
    const change = open && changeOf(drafts.get(open) as Draft);
    if (open && change) changes.set(open, change);
  }
  for (const page of log.pages({ types: FOLDED, stream: 'config' })) {
    for (const event of page) {
      const request = requestOf(event);
      if (request !== open) close();
      open = request;
      const draft: Draft | undefined =
        request &&
        (drafts.get(request) ?? {
          before: fold.sites(),
          peersBefore: fold.peers.list(),
          entities: new Set(),
          own: [],
        });
      fold.apply(event);
      if (!request || !draft) continue;
      drafts.set(request, draft);
      draft.entities.add(event.entity);
      if (event.type.startsWith('site.') && !OF_STATE.has(event.type)) draft.own.push(event);
    }
    yield;
  }
  close();
  return changes;
}
