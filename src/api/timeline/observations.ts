/** Whether this host reaches its peers and the exits of its services: now, or as its log recorded it. */
import type { Static } from 'typebox';
import type { Position } from '../../../events/brand.ts';
import type { Work } from '../../../events/slices.ts';
import { describeEvent } from '../../../events/text/describe.ts';
import { type DampedFilter, surroundings } from '../../../events/time/flapping.ts';
import { gapAt } from '../../../events/time/gaps.ts';
import type { Verdict } from '../../../events/verdict.ts';
import { verdictsAt } from '../../../projections/history/periods.ts';
import { verdictFrom } from '../../../projections/verdict/verdict.ts';
import type { Views } from '../../../projections/views.ts';
import { isMember } from '../../commands/peers.ts';
import type { ApiContext } from '../context.ts';
import type { TimelineObservations } from '../schemas/timeline.ts';
import { servicesNow } from '../verdicts.ts';
import type { Reader } from './reader.ts';

type Observation = Omit<
  Static<typeof TimelineObservations>['observations'][number],
  'bits_per_second' | 'verdict'
> & { readonly verdict?: Verdict };

const judged = (id: string, down?: string, degraded?: string): Observation => ({
  id,
  state: down !== undefined ? 'down' : degraded !== undefined ? 'degraded' : 'up',
  reason: down ?? degraded ?? null,
});

function serviceRow(id: string, full: Verdict, reader: Reader): Observation {
  // These details quote events about peers.
  const faults = full.faults.map((one) =>
    one.cause === 'exit_removed' || one.cause === 'agent_stopped' ? { ...one, detail: null } : one,
  );
  const verdict = reader.maySee('peers') ? full : verdictFrom({ ...full, faults });
  const { state, traffic, text } = verdict;
  return {
    id,
    state,
    ...(traffic !== 'carried' && { traffic }),
    reason: state === 'up' ? null : text,
    verdict,
  };
}

export function observationsNow(context: ApiContext, reader: Reader): readonly Observation[] {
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
  const nowOf = servicesNow(context);
  const services = views.services.list().flatMap((service) => {
    const { verdict } = nowOf(service);
    const isKnown =
      service.source_peer_id === identity.peerId || verdict.faults.some(({ counted }) => counted);
    return isKnown ? serviceRow(service.id, verdict, reader) : [];
  });
  return [...peers, ...services];
}

export function* observationsThen(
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
  // Several events may share a millisecond, which only their position tells apart.
  const isExact = log.recordedAt(moment.position) === moment.ms;
  const verdicts = yield* verdictsAt(
    log,
    then.services.list().map(({ id }) => id),
    isExact ? { position: moment.position } : { first: moment.ms, last: moment.ms },
  );
  return [...found, ...[...verdicts].map(([id, verdict]) => serviceRow(id, verdict, reader))];
}
