/** Whether this host reaches its peers and the exits of its services: now, or as its log recorded it. */
import type { Static } from 'typebox';
import { describeEvent } from '../../../events/describe.ts';
import { type DampedFilter, surroundings } from '../../../events/flapping.ts';
import type { Work } from '../../../events/slices.ts';
import type { ServiceView, Views } from '../../../projections/views.ts';
import { isMember } from '../../commands/peers.ts';
import type { ApiContext } from '../context.ts';
import type { TimelineObservations } from '../schemas/timeline.ts';
import type { Reader } from './reader.ts';

type Observation = Omit<Static<typeof TimelineObservations>['observations'][number], 'bits_per_second'>;

const judged = (id: string, down?: string, degraded?: string): Observation => ({
  id,
  state: down !== undefined ? 'down' : degraded !== undefined ? 'degraded' : 'up',
  reason: down ?? degraded ?? null,
});

const entering = ({ identity }: ApiContext, views: Views): readonly ServiceView[] =>
  views.services.list().filter(({ source_peer_id }) => source_peer_id === identity.peerId);

export function observedNow(context: ApiContext): readonly Observation[] {
  const { views, identity, peerSide } = context;
  const peers = views.peers
    .list()
    .filter(isMember)
    .map(({ id }) => {
      if (id === identity.peerId) return judged(id);
      const { state, reason } = peerSide.observed(id);
      if (state === 'active') return judged(id);
      return state === 'pending'
        ? judged(id, undefined, reason ?? 'no contact yet')
        : judged(id, reason ?? state);
    });
  const services = entering(context, views).map((service) => {
    const { status, paths } = context.serviceState(service);
    const failed = Object.values(status).find(({ state }) => state === 'failed');
    const down = paths === undefined ? 'the service is not running' : paths.tcp.fault?.reason;
    return judged(service.id, down, failed?.reason ?? (paths?.tcp.skipped[0] ?? paths?.tunnel.fault)?.reason);
  });
  return [...peers, ...services];
}

export function* observedThen(
  context: ApiContext,
  reader: Reader,
  then: Views,
  moment: Parameters<typeof surroundings>[1],
): Work<readonly Observation[]> {
  const around = surroundings(context.log, moment);
  const last = (filter: DampedFilter) => around.before(filter).next().value;
  const run = last({ types: ['agent.started', 'agent.stopped'] });
  // The log knows nothing of the time between a backup and its restore.
  const [next] = context.log.read({ after: moment.position, limit: 1 });
  if (run?.type === 'agent.stopped' || next?.type === 'log.restored') return [];
  // A new run of the agent reports its faults again.
  const fault = (entity: string, began: string, ended: string) => {
    const event = last({ entity, types: [began, ended], ...(run && { after: run.position }) });
    return event?.type === began ? describeEvent(event, reader.nameOf) : undefined;
  };
  const fallback = (entity: string) => {
    const event = last({ entity, types: ['service.exit_changed'], ...(run && { after: run.position }) });
    return event?.type === 'service.exit_changed' && event.data.reason !== null
      ? describeEvent(event, reader.nameOf)
      : undefined;
  };
  const found: Observation[] = [];
  for (const { id } of then.peers.list().filter(isMember)) {
    found.push(judged(id, fault(id, 'peer.unreachable', 'peer.reachable')));
    yield;
  }
  for (const { id, target_peer_id } of entering(context, then)) {
    const degraded = fallback(id) ?? fault(target_peer_id, 'tunnel.passed_by', 'tunnel.resumed');
    found.push(judged(id, fault(id, 'service.unreachable', 'service.reachable'), degraded));
    yield;
  }
  return found;
}
