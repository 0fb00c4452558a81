import { Type } from 'typebox';
import {
  type driftAt,
  driftSince,
  itemsSince,
  lastEventBehind,
  undoings,
} from '../../../projections/history/drift-history.ts';
import type { EpisodeQuestion } from '../../../projections/history/episodes.ts';
import { trafficDrift } from '../../../projections/history/problems.ts';
import { recentRepairs } from '../../../projections/history/repairs.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { isOfRules } from '../../vocabulary/text/deviation-text.ts';
import type { ApiContext, App, LogContext } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment, momentIn, recentIn } from '../http/moment.ts';
import { deviationFacts, deviationResource } from '../traffic/deviations.ts';

const MOST_ENDED = 50;

const DriftQuery = Type.Object(
  { at: Type.Optional(Moment), since: Type.Optional(Moment) },
  { additionalProperties: false },
);

/** How the reconcilers are doing, and desired against observed, now or then. Without an `agent`, the present is the end of the log. */
export function driftEndpoints(app: App, context: LogContext, agent?: ApiContext): void {
  const { log, views, clock, directory } = context;
  const reconcilers = agent?.reconcilers;

  if (reconcilers) app.get('/v1/reconcilers', () => ({ reconcilers: reconcilers.status() }));

  app.get('/v1/drift', { schema: { querystring: DriftQuery } }, async (request, reply) => {
    const signal = clientGone(reply);
    await log.indexed();
    const { at } = request.query;
    const host = views.peers.get(log.origin)?.name ?? log.origin;
    const trafficIn = (range: EpisodeQuestion) =>
      inSlices(trafficDrift(log, directory.nameOf, range), signal);
    const driftThen = async (then: Parameters<typeof driftAt>[2]) => ({
      host,
      ...(await context.askPast('driftAt', then, signal)),
    });
    async function repairsBefore(now: number) {
      const { since, range } = recentIn(request.query.since, log, now);
      const first = Date.parse(since);
      const ended = (await trafficIn({ since: { first, last: first } })).filter(
        ({ until }) => until !== null,
      );
      return {
        repaired_since: since,
        ...(await inSlices(recentRepairs(log, range, context.clock.now()), signal)),
        ended_traffic: ended.slice(0, MOST_ENDED),
        ended_traffic_count: ended.length,
      };
    }
    if (at !== undefined) {
      const moment = momentIn(at, 'at', clock.now());
      // Of a day that is not over, the time until now: what comes after it nobody knows.
      return driftThen('position' in moment ? moment : { ms: Math.min(moment.last, clock.now()) });
    }
    if (agent === undefined)
      return {
        ...(await driftThen({ position: log.head })),
        ...(await repairsBefore(log.recordedAt(log.head) ?? clock.now())),
      };
    const lastPass = new Map(agent.reconcilers.status().map(({ name, last_run_at }) => [name, last_run_at]));
    const reports = await agent.reconcilers.drift();
    const traffic = deviationFacts(agent)
      .filter(isOfRules)
      .map((one) => ({
        service_id: one.service_id,
        service: one.name,
        ...deviationResource(one),
        until: null,
      }));
    return {
      host,
      drift: traffic.length > 0 || reports.some((report) => report.differences.length > 0),
      traffic,
      ...(await repairsBefore(clock.now())),
      reconcilers: reports.map(({ reconciler, differences, repair_at }) => {
        const names = differences.map(({ item }) => item);
        const items = itemsSince(log, reconciler, names);
        const undone = repair_at === null ? undefined : undoings(log, reconciler, names);
        return {
          reconciler,
          since:
            differences.length === 0 ? null : driftSince(log, reconciler, lastPass.get(reconciler) ?? null),
          differences: differences.map(({ route, ...one }) => ({
            ...one,
            since: items.get(one.item) ?? null,
            repair:
              repair_at === null
                ? null
                : {
                    waits_until: repair_at,
                    undone: undone?.get(one.item)?.times ?? 0,
                    by: undone?.get(one.item)?.by ?? null,
                  },
            last_event: lastEventBehind(log, views, { ...one, route }),
          })),
        };
      }),
    };
  });
}
