import { Type } from 'typebox';
import { inSlices } from '../../events/slices.ts';
import {
  driftAt,
  driftSince,
  itemsSince,
  lastEventBehind,
  undoings,
} from '../../projections/drift-history.ts';
import { recentRepairs } from '../../projections/repairs.ts';
import type { ApiContext, App, LogContext } from './context.ts';
import { clientGone } from './http/client-gone.ts';
import { Moment, momentIn, recentIn } from './moment.ts';

const DriftQuery = Type.Object(
  { at: Type.Optional(Moment), since: Type.Optional(Moment) },
  { additionalProperties: false },
);

/** How the reconcilers are doing, and desired against observed, now or then. Without `reconcilers`, the present is the end of the log. */
export function driftEndpoints(app: App, context: LogContext, reconcilers?: ApiContext['reconcilers']): void {
  const { log, views, clock } = context;

  if (reconcilers) app.get('/v1/reconcilers', () => ({ reconcilers: reconcilers.status() }));

  app.get('/v1/drift', { schema: { querystring: DriftQuery } }, async (request, reply) => {
    const signal = clientGone(reply);
    await log.indexed();
    const { at } = request.query;
    const host = views.peers.get(log.origin)?.name ?? log.origin;
    const driftThen = async (then: Parameters<typeof driftAt>[2]) => ({
      host,
      ...(await driftAt(log, log.origin, then, { ...context.projections.history, signal })),
    });
    async function repairsBefore(now: number) {
      const { since, range } = recentIn(request.query.since, log, now);
      return {
        repaired_since: since,
        ...(await inSlices(recentRepairs(log, range, context.clock.now()), signal)),
      };
    }
    if (at !== undefined) {
      const moment = momentIn(at, 'at', clock.now());
      // Of a day that is not over, the time until now: what comes after it nobody knows.
      return driftThen('position' in moment ? moment : { ms: Math.min(moment.last, clock.now()) });
    }
    if (reconcilers === undefined)
      return {
        ...(await driftThen({ position: log.head })),
        ...(await repairsBefore(log.recordedAt(log.head) ?? clock.now())),
      };
    const lastPass = new Map(reconcilers.status().map(({ name, last_run_at }) => [name, last_run_at]));
    const reports = await reconcilers.drift();
    return {
      host,
      drift: reports.some((report) => report.differences.length > 0),
      ...(await repairsBefore(clock.now())),
      reconcilers: reports.map(({ reconciler, differences, repair_at }) => {
        const names = differences.map(({ item }) => item);
        const items = itemsSince(log, reconciler, names);
        const undone = repair_at === null ? undefined : undoings(log, reconciler, names);
        return {
          reconciler,
          since:
            differences.length === 0 ? null : driftSince(log, reconciler, lastPass.get(reconciler) ?? null),
          differences: differences.map((one) => ({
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
            last_event: lastEventBehind(log, views, one),
          })),
        };
      }),
    };
  });
}
