import { Type } from 'typebox';
import { upTo } from '../../events/moment.ts';
import { PROJECTION_NAMES } from '../../projections/replay.ts';
import { type ApiContext, type App, emptyBody } from './context.ts';
import { clientGone } from './http/client-gone.ts';
import { Moment, momentIn } from './moment.ts';

const ReplayQuery = Type.Object(
  {
    until: Type.Optional(Moment),
    projection: Type.Optional(Type.Union(PROJECTION_NAMES.map((name) => Type.Literal(name)))),
    diff_with: Type.Optional(Moment),
  },
  { additionalProperties: false },
);

/** Past states of this peer, folded anew from its log beside the live ones. */
export function replayEndpoints(app: App, { projections, clock }: ApiContext): void {
  app.get(
    '/v1/replay',
    {
      schema: { querystring: ReplayQuery },
    },
    async (request, reply) => {
      const { until, projection, diff_with } = request.query;
      const to = until === undefined ? undefined : upTo(momentIn(until, 'until', clock.now()));
      if (diff_with !== undefined)
        return projections.compare(
          {
            from: upTo(momentIn(diff_with, 'diff_with', clock.now())),
            to,
            projection,
          },
          clientGone(reply),
        );
      return projections.replay({
        ...(to === undefined ? {} : { until: to }),
        ...(projection === undefined ? {} : { projection }),
      });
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
