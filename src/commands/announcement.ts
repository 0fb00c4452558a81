import type { Actor, AnyNewEvent, ArcticEvent } from '../../events/envelope.ts';
import type { Log } from '../../events/log/contract.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { type Ids, newCorrelationId } from '../vocabulary/ids.ts';
import { type AnnouncedPorts, DEFAULT_PORTS } from '../vocabulary/net/data-ports.ts';
import { schemeOf } from '../vocabulary/net/endpoint.ts';
import type { Executor } from './execute.ts';
import { closingEvents } from './invitations.ts';
import { type Announced, isMember, newsOf, type OwnProfile, portNews } from './peers.ts';
import { isBeforeGate } from './release-gate.ts';
import { isUnclaimed } from './unclaimed.ts';

const SYSTEM: Actor = { kind: 'system', id: null, address: null };
/** Peers answer within a second of a start; one that stays alone asks less and less often. */
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 60_000;

/** What a host last said of itself, whatever others have made of it since. */
function announcedBy(log: Pick<Log, 'read'>, peerId: PeerId): Announced {
  const own = log
    .read({ entity: peerId, origin: peerId, types: ['peer.registered', 'peer.updated'] })
    .map((event) => event as ArcticEvent<'peer.registered'> | ArcticEvent<'peer.updated'>)
    .filter(({ type, actor }) => type === 'peer.registered' || actor.kind === 'system')
    .map(({ data }) => data);
  const endpoints = own.findLast((data) => data.endpoints !== undefined)?.endpoints;
  return {
    address: own.findLast(({ address }) => address !== undefined)?.address,
    scheme: endpoints && schemeOf(endpoints),
  };
}

type Place = Pick<PeerView, 'address' | 'endpoints'>;

/**
 * Where a newcomer is told that this host is, who writes it into a newer event than any: where the host finds itself, unless an
 * operator or an admission has put another address in its place.
 */
export function placeOf(
  peerId: PeerId,
  found: Place,
  { log, views }: { readonly log: Pick<Log, 'read'>; readonly views: Views },
): Place {
  const known = views.peers.get(peerId);
  if (known?.inside_address !== undefined) return known;
  const stands =
    known !== undefined &&
    known.address !== found.address &&
    known.address !== announcedBy(log, peerId).address;
  return stands ? known : found;
}

/**
 * An older copy of the database may lack events that this host has signed, and one more under the same number would end its
 * history. So it first hears from a peer that would hold them.
 */
export function isHeard(views: Views, self: PeerId, isActive: (peer: PeerId) => boolean): boolean {
  const others = views.peers.list().filter((peer) => isMember(peer) && peer.id !== self);
  return others.length === 0 || others.some(({ id }) => isActive(id));
}

/** Tells the other members once, after a start, what is new about this host since it last ran. */
export interface Announcement {
  start(): void;
  stop(): void;
}

export function createAnnouncement(
  own: OwnProfile & { readonly peerId: PeerId; readonly ports?: AnnouncedPorts },
  deps: {
    readonly clock: Clock;
    readonly ids: Ids;
    readonly log: Pick<Log, 'read'>;
    readonly views: Views;
    /** Refuses with UNAVAILABLE while this host may not append. */
    readonly executor: Pick<Executor, 'execute'>;
    /** Whether a peer answers this host. */
    readonly isActive: (peer: PeerId) => boolean;
    readonly onError: (error: unknown) => void;
  },
): Announcement {
  const { clock, ids, log, views, executor } = deps;
  const { peerId } = own;
  let pause = FIRST_PAUSE_MS;
  let cancel = () => {};

  /** False: it has to be tried again. */
  const tell = (): boolean => {
    const peer = views.peers.get(peerId);
    const data = newsOf(peer, own, announcedBy(log, peerId));
    const last = log.read({ entity: peerId, origin: peerId, types: ['peer.ports_announced'] }).at(-1);
    const announced = last?.type === 'peer.ports_announced' ? last.data : undefined;
    // One transaction: a member that learns the version alone would dial the default ports.
    const events: AnyNewEvent[] = isMember(peer)
      ? [...portNews(peerId, own.ports ?? DEFAULT_PORTS, announced)]
      : [];
    if (data !== undefined) events.unshift({ type: 'peer.updated', entity: peerId, data });
    // The first full member of an upgraded cluster closes it, also for the members that still run 1.11.
    if (
      isMember(peer) &&
      isBeforeGate(views) &&
      peer?.role === undefined &&
      !isUnclaimed(views, peerId, clock.now())
    )
      events.push(...closingEvents(views));
    if (events.length === 0) return true;
    if (!isHeard(views, peerId, deps.isActive)) return false;
    executor.execute({ actor: SYSTEM, correlationId: newCorrelationId(ids) }, () => ({
      events,
      result: null,
    }));
    return true;
  };

  const tick = (): void => {
    try {
      if (tell()) return;
    } catch (error) {
      if (!(error instanceof ArcticError && error.code === 'UNAVAILABLE')) {
        deps.onError(error);
        return;
      }
    }
    cancel = clock.after(pause, tick);
    pause = Math.min(LONGEST_PAUSE_MS, 2 * pause);
  };

  return { start: tick, stop: () => cancel() };
}
