import { Type } from 'typebox';
import type { ItemChange } from '../../../projections/history/difference.ts';
import { PROJECTION_NAMES } from '../../../projections/history/replay.ts';
import { differenceAt, stateAt } from '../../../projections/history/replay-question.ts';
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

/** With its signature a license lets its holder take over an unclaimed host. */
const unsigned = <License extends object>(license: License): License => ({ ...license, signature: '' });

const withoutSignature = (change: ItemChange): ItemChange =>
  change.projection !== 'license'
    ? change
    : {
        ...change,
        before: change.before && unsigned(change.before),
        after: change.after && unsigned(change.after),
        fields: change.fields.filter(({ field }) => field !== 'signature'),
      };

/** Past states of this peer, folded anew from its log beside the live ones. */
export function replayEndpoints(
  app: App,
  { log, directory, projections, clock, networks }: ApiContext,
): void {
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
      const isAdmin = covers(request.caller.scopes, 'admin');
      if (diff_with === undefined) {
        const then = await stateAt(source, question);
        const { license } = then.state;
        return isAdmin || !license ? then : { ...then, state: { ...then.state, license: unsigned(license) } };
      }
      const from = momentIn(diff_with, 'diff_with', clock.now());
      const difference = await differenceAt(source, from, question, networks());
      return isAdmin ? difference : { ...difference, changes: difference.changes.map(withoutSignature) };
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
