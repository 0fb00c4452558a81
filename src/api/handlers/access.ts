import { Type } from 'typebox';
import { listedRules, shownRule } from '../../../projections/access/listing.ts';
import { describeRefusals } from '../../../projections/access/refusals.ts';
import { requireEffect } from '../../commands/access/idle.ts';
import {
  decideAddRule,
  decideDeleteRule,
  decideEnforceRule,
  requireRule,
} from '../../commands/access/rules.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { type ApiContext, type App, commandOf } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment, momentIn } from '../http/moment.ts';
import { AccessRuleParams, NewAccessRuleBody } from '../schemas/access.ts';
import { strict } from '../schemas/fields.ts';

const LogQuery = Type.Object({ since: Type.Optional(Moment) }, strict);

export function accessEndpoints(app: App, context: ApiContext): void {
  const { views, executor, log, clock } = context;
  /** A repeated request gets the events of the first. */
  const shown = (key = '') => shownRule(views.sites(), requireRule(views, key));

  app.get('/v1/access-rules', () => ({ rules: listedRules(views) }));

  app.post('/v1/access-rules', { schema: { body: NewAccessRuleBody } }, (request, reply) => {
    let overridden_by: number[] = [];
    const { events } = executor.execute(commandOf(request), (now, at) => {
      const decision = decideAddRule(now, request.body, at);
      const ended = new Set(decision.events.map(({ entity }) => entity));
      const left = now.accessRules().filter(({ key }) => !ended.has(key));
      overridden_by = requireEffect({ sites: now.sites, accessRules: () => left }, decision.result).map(
        ({ id }) => id,
      );
      return decision;
    });
    return reply
      .code(201)
      .send({ ...shown(events[0]?.entity), ...(overridden_by.length > 0 && { overridden_by }) });
  });

  app.post('/v1/access-rules/:id/enforce', { schema: { params: AccessRuleParams } }, (request, reply) => {
    const { events, result } = executor.execute(commandOf(request), (now, at) =>
      decideEnforceRule(now, request.params.id, at),
    );
    return reply.code(201).send(shown(result?.key ?? events[0]?.entity));
  });

  app.delete('/v1/access-rules/:id', { schema: { params: AccessRuleParams } }, (request, reply) => {
    executor.execute(commandOf(request), (now, at) => decideDeleteRule(now, request.params.id, at));
    return reply.code(204).send();
  });

  app.get('/v1/access-log', { schema: { querystring: LogQuery } }, async ({ query }, reply) => {
    const moment = query.since === undefined ? undefined : momentIn(query.since, 'since', clock.now());
    const since = (moment && ('position' in moment ? log.recordedAt(moment.position) : moment.first)) ?? 0;
    const rows = (await context.measurements.accessLog()).filter(({ last }) => last >= since);
    return { entries: await inSlices(describeRefusals(views, log.origin, rows), clientGone(reply)) };
  });
}
