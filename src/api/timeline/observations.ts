/** Whether this host reaches its peers and the exits of its services: now, or as its log recorded it. */
import type { Static } from 'typebox';
import type { Position, ServiceId } from '../../../events/brand.ts';
import type { Work } from '../../../events/slices.ts';
import { describeEvent } from '../../../events/text/describe.ts';
import { type DampedFilter, surroundings } from '../../../events/time/flapping.ts';
import { gapAt } from '../../../events/time/gaps.ts';
import {
  countedLapse,
  FATES,
  gravest,
  isPartial,
  type Lapse,
  lapseText,
} from '../../../events/time/period.ts';
import { lapsesAt } from '../../../projections/history/periods.ts';
import type { ServiceView, Views } from '../../../projections/views.ts';
import { isMember } from '../../commands/peers.ts';
import type { ApiContext } from '../context.ts';
import type { TimelineObservations } from '../schemas/timeline.ts';
import { deviationsByService, measureOf } from '../traffic/deviations.ts';
import type { Reader } from './reader.ts';

type Observation = Omit<Static<typeof TimelineObservations>['observations'][number], 'bits_per_second'>;

const judged = (id: string, down?: string, degraded?: string): Observation => ({
  id,
  state: down !== undefined ? 'down' : degraded !== undefined ? 'degraded' : 'up',
  reason: down ?? degraded ?? null,
});

const lapsed = (id: string, lapse: Lapse): Observation => ({
  id,
  state:
    lapse.protocols === 'non_tcp' || isPartial(lapse)
      ? 'degraded'
      : lapse.traffic === 'unknown'
        ? 'unknown'
        : 'down',
  traffic: lapse.traffic,
  reason: lapseText(lapse),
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
  const deviations = deviationsByService(context);
  const services = entering(context, views).map((service) => {
    const { status, paths } = context.serviceState(service);
    const failed = Object.values(status).find(({ state }) => state === 'failed');
    const { id, on_failure } = service;
    const traffic = on_failure === 'reject' ? 'refused' : 'direct';
    if (paths === undefined)
      return { ...judged(id, `${FATES[traffic]}: ${status.firewall.reason}`), traffic } as const;
    const { tcp, tunnel } = paths;
    const lapses = (deviations.get(id) ?? []).map((one) => countedLapse(measureOf(one), on_failure));
    if (tcp.fault)
      lapses.push({ traffic, on_failure, protocols: 'all', cause: 'exit_down', detail: tcp.fault.reason });
    if (tunnel.fault && failed === undefined)
      lapses.push({
        traffic,
        on_failure,
        protocols: 'non_tcp',
        cause: 'tunnel_blocked',
        detail: tunnel.fault.reason,
      });
    const lapse = gravest(lapses);
    if (lapse !== undefined) return lapsed(id, lapse);
    return judged(id, undefined, failed?.reason ?? tcp.skipped[0]?.reason);
  });
  const exiting = [...deviations].flatMap(([id, counted]) =>
    counted[0] && views.services.get(id as ServiceId)?.source_peer_id !== identity.peerId
      ? lapsed(id, countedLapse(measureOf(counted[0]), counted[0].onFailure))
      : [],
  );
  return [...peers, ...services, ...exiting];
}

export function* observedThen(
  context: ApiContext,
  reader: Reader,
  then: Views,
  moment: { readonly position: Position; readonly ms: number },
): Work<readonly Observation[]> {
  const { log } = context;
  const around = surroundings(log, moment);
  const last = (filter: DampedFilter) => around.before(filter).next().value;
  const run = last({ types: ['agent.started', 'agent.stopped'] });
  // A new run of the agent reports its faults again.
  const inRun = (entity: string, ...types: string[]) =>
    last({ entity, types, ...(run && { after: run.position }) });
  const wasObserved = run?.type !== 'agent.stopped' && gapAt(log, moment) === undefined;
  const found: Observation[] = [];
  for (const { id } of wasObserved ? then.peers.list().filter(isMember) : []) {
    const event = inRun(id, 'peer.unreachable', 'peer.reachable');
    found.push(
      judged(id, event?.type === 'peer.unreachable' ? describeEvent(event, reader.nameOf) : undefined),
    );
    yield;
  }
  const services = entering(context, then).map(({ id }) => id);
  // Several events may share a millisecond, which only their position tells apart.
  const isExact = log.recordedAt(moment.position) === moment.ms;
  const lapses = yield* lapsesAt(
    log,
    then.services.list().map(({ id }) => id),
    isExact ? { position: moment.position } : { first: moment.ms, last: moment.ms },
  );
  for (const id of services) {
    const lapse = lapses.get(id);
    const event = inRun(id, 'service.exit_changed');
    const isFallback = event?.type === 'service.exit_changed' && event.data.reason !== null;
    // These details quote events about peers.
    const isHidden =
      !reader.maySee('peers') && (lapse?.cause === 'exit_removed' || lapse?.cause === 'agent_stopped');
    found.push(
      lapse
        ? lapsed(id, isHidden ? { ...lapse, detail: null } : lapse)
        : judged(id, undefined, isFallback ? describeEvent(event, reader.nameOf) : undefined),
    );
    yield;
  }
  for (const [id, lapse] of lapses)
    if (lapse.counted && then.services.get(id as ServiceId)?.source_peer_id !== log.origin)
      found.push(lapsed(id, lapse));
  return found;
}
