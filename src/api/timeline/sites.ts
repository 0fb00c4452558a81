/** The members and their uplinks as this host sees them: now, or as its log recorded them. */
import type { Static } from 'typebox';
import { type DampedFilter, surroundings } from '../../../events/time/flapping.ts';
import { gapAt } from '../../../events/time/gaps.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import { type Episode, eachEpisode } from '../../../projections/history/episodes.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerView, Views } from '../../../projections/views.ts';
import { isMember } from '../../commands/peers.ts';
import { UPLINK_STATES, uplinkSubject } from '../../health/conditions/uplinks.ts';
import type { UplinkHealth } from '../../paths/contract.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId, Position } from '../../vocabulary/brand.ts';
import { uplinksOf } from '../../vocabulary/net/uplinks.ts';
import { isAgentEnd } from '../../vocabulary/problems.ts';
import { CAUSES } from '../../vocabulary/time/period.ts';
import { isOlder } from '../../vocabulary/version.ts';
import type { ApiContext } from '../context.ts';
import type { TimelineObservations } from '../schemas/timeline.ts';

type Row = Omit<Static<typeof TimelineObservations>['observations'][number], 'bits_per_second' | 'verdict'>;
type Contact = Pick<Row, 'state' | 'reason'>;

const UP: Contact = { state: 'up', reason: null };
const UNWATCHED: Contact = {
  state: 'unknown',
  reason: 'this host shares no service with it, and does not record its outages',
};

const rowOf = (id: string, contact: Contact, uplinks: readonly UplinkHealth[]): Row => ({
  id,
  ...contact,
  ...(uplinks.length > 0 && { uplinks: [...uplinks] }),
});

export function sitesNow({ views, identity, peerSide, paths }: ApiContext): readonly Row[] {
  function contactWith(id: PeerId): Contact {
    if (id === identity.peerId) return UP;
    const { state, reason, unrelated } = peerSide.observed(id);
    if (state === 'active') return UP;
    if (unrelated) return UNWATCHED;
    return state === 'pending'
      ? { state: 'degraded', reason: reason ?? 'no contact yet' }
      : { state: 'down', reason: reason ?? state };
  }
  return views.peers
    .list()
    .filter(isMember)
    .map(({ id }) => rowOf(id, contactWith(id), paths.uplinksOf(id)));
}

/** The peers that share a service with `host`. The agent probes only the paths to them. */
const servedBy = (host: PeerId, views: Views): ReadonlySet<PeerId> =>
  new Set(
    views.services.list().flatMap((service) => {
      const exits = namedExits(service);
      return service.source_peer_id === host ? exits : exits.includes(host) ? [service.source_peer_id] : [];
    }),
  );

/** `isProbed`: an uplink without a condition worked. */
function uplinksThen(peer: PeerView, isLocal: boolean, isProbed: boolean, conditions: readonly Episode[]) {
  return uplinksOf(peer).map(({ name, standby }): UplinkHealth => {
    const subject = uplinkSubject({ name, peer: peer.name, isLocal });
    const found = conditions.find((one) => one.subject === subject);
    const state =
      UPLINK_STATES[found?.code ?? ''] ?? (!isProbed ? 'unknown' : standby ? 'ready' : 'carrying');
    return { name, standby, state, reason: state === 'down' ? (found?.text ?? null) : null };
  });
}

/** A time without an agent has only the row of this host. */
export function* sitesThen(
  { log }: ApiContext,
  then: Views,
  moment: { readonly position: Position; readonly ms: number },
): Work<readonly Row[]> {
  const around = surroundings(log, moment);
  const last = (filter: DampedFilter) => around.before(filter).next().value;
  const run = last({ types: ['agent.started', 'agent.stopped'] });
  const cause = gapAt(log, moment)?.cause ?? (run?.type === 'agent.stopped' ? 'agent_stopped' : undefined);
  if (cause !== undefined)
    return [{ id: log.origin, state: isAgentEnd(cause) ? 'down' : 'unknown', reason: CAUSES[cause] }];
  const members = then.peers.list().filter(isMember);
  const served = servedBy(log.origin, then);

  const contacts = new Map<PeerId, Contact>([[log.origin, UP]]);
  for (const { id } of members.filter(({ id }) => id !== log.origin)) {
    // A new run of the agent reports its faults again.
    const inRun = (...types: string[]) => last({ entity: id, types, ...(run && { after: run.position }) });
    const event = inRun('peer.unreachable', 'peer.reachable');
    const isWatched =
      served.has(id) ||
      (isLimited(then, log.origin)
        ? !isLimited(then, id)
        : (event ?? inRun('handshake.succeeded')) !== undefined);
    contacts.set(
      id,
      event?.type === 'peer.unreachable'
        ? { state: 'down', reason: event.data.reason }
        : isWatched
          ? UP
          : UNWATCHED,
    );
    yield;
  }

  const conditions: Episode[] = [];
  const instant = { first: moment.ms, last: moment.ms };
  if (members.some(({ uplinks }) => uplinks))
    yield* eachEpisode(log, { entity: log.origin, since: instant, until: instant }, (one) => {
      if (one.code in UPLINK_STATES) conditions.push(one);
    });
  const knowsUplinks = run?.type !== 'agent.started' || !isOlder(run.data.version, '1.7.0');
  const isProbed = (id: PeerId): boolean => knowsUplinks && served.has(id) && contacts.get(id) === UP;
  return members.map((peer) => {
    const isLocal = peer.id === log.origin;
    const uplinks = uplinksThen(
      peer,
      isLocal,
      isLocal ? [...served].some(isProbed) : isProbed(peer.id),
      conditions,
    );
    return rowOf(peer.id, contacts.get(peer.id) ?? UNWATCHED, uplinks);
  });
}
