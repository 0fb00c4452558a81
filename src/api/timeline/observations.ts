/** Whether this host reaches its peers and the exits of its services: now, or as its log recorded it. */

import type { Static } from 'typebox';
import { verdictsAt } from '../../../projections/history/periods.ts';
import { verdictFrom } from '../../../projections/verdict/verdict.ts';
import type { Views } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { Position } from '../../vocabulary/brand.ts';
import type { Verdict } from '../../vocabulary/verdict.ts';
import type { ApiContext } from '../context.ts';
import type { TimelineObservations } from '../schemas/timeline.ts';
import { servicesNow } from '../verdicts.ts';
import type { Reader } from './reader.ts';
import { sitesNow, sitesThen } from './sites.ts';

type Observation = Omit<
  Static<typeof TimelineObservations>['observations'][number],
  'bits_per_second' | 'verdict'
> & { readonly verdict?: Verdict };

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
  const { views, identity } = context;
  const nowOf = servicesNow(context);
  const services = views.services.list().flatMap((service) => {
    const { verdict } = nowOf(service);
    const isKnown =
      service.source_peer_id === identity.peerId || verdict.faults.some(({ counted }) => counted);
    const round_trip_ms = context.traffic.carriage(service.id)?.roundTripMs ?? null;
    return isKnown
      ? { ...serviceRow(service.id, verdict, reader), ...(round_trip_ms !== null && { round_trip_ms }) }
      : [];
  });
  return [...sitesNow(context), ...services];
}

export function* observationsThen(
  context: ApiContext,
  reader: Reader,
  then: Views,
  moment: { readonly position: Position; readonly ms: number },
): Work<readonly Observation[]> {
  const { log } = context;
  const sites = yield* sitesThen(context, then, moment);
  // Several events may share a millisecond, which only their position tells apart.
  const isExact = log.recordedAt(moment.position) === moment.ms;
  const verdicts = yield* verdictsAt(
    log,
    then.services.list().map(({ id }) => id),
    isExact ? { position: moment.position } : { first: moment.ms, last: moment.ms },
  );
  return [...sites, ...[...verdicts].map(([id, verdict]) => serviceRow(id, verdict, reader))];
}
