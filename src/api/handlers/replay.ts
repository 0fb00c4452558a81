import { Type } from 'typebox';
import { PROJECTION_NAMES } from '../../../projections/history/replay.ts';
import { differenceAt, stateAt } from '../../../projections/history/replay-question.ts';
import { type ApiContext, type App, emptyBody } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { Effective, Moment, momentIn } from '../http/moment.ts';

const ReplayQuery = Type.Object(
  {
    until: Type.Optional(Moment),
    projection: Type.Optional(Type.Union(PROJECTION_NAMES.map((name) => Type.Literal(name)))),
    diff_with: Type.Optional(Moment),
    effective: Type.Optional(Effective),
  },
  { additionalProperties: false },
);

/** Past states of this peer, folded anew from its log beside the live ones. */
export function replayEndpoints(app: App, { log, directory, projections, clock }: ApiContext): void {
  app.get(
    '/v1/replay',
    {
      schema: { querystring: ReplayQuery },
    },
    async (request, reply) => {
      const { until, projection, diff_with, effective } = request.query;
      const question = {
        until: until === undefined ? undefined : momentIn(until, 'until', clock.now()),
        projection,
        basis: effective ? 'effect' : 'made',
      } as const;
      const source = {
        log,
        history: { ...projections.history, signal: clientGone(reply) },
        nameOf: directory.nameOf,
      };
      await log.indexed();
      return diff_with === undefined
        ? stateAt(source, question)
        : differenceAt(source, momentIn(diff_with, 'diff_with', clock.now()), question);
    },
  );

  app.get('/v1/replay/verify', (_, reply) => projections.verify(clientGone(reply)));

  // Every reader keeps its answer: the new fold takes the place of the old one within one tick.
  app.post(
    '/v1/replay/rebuild',
    {
      preValidation: emptyBody,
      schema: { body: Type.Object({}, { additionalProperties: false }) },
    },
    () => projections.rebuild(),
  );
}
