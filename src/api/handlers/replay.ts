import { Type } from 'typebox';
import { PROJECTION_NAMES } from '../../../projections/history/replay.ts';
import { covers } from '../../commands/scopes.ts';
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
export function replayEndpoints(app: App, context: ApiContext): void {
  const { projections, clock } = context;

  app.get('/v1/replay', { schema: { querystring: ReplayQuery } }, async ({ query, caller }, reply) => {
    const { until, projection, diff_with, effective } = query;
    const question = {
      until: until === undefined ? undefined : momentIn(until, 'until', clock.now()),
      from: diff_with === undefined ? undefined : momentIn(diff_with, 'diff_with', clock.now()),
      projection,
      basis: effective ? 'effect' : 'made',
      isAdmin: covers(caller.scopes, 'admin'),
    } as const;
    const json = await context.askPast('replay', question, clientGone(reply));
    return reply
      .type('application/json; charset=utf-8')
      .send(Buffer.from(json.buffer, json.byteOffset, json.length));
  });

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
