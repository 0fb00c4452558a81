import { listedRules, shownRule } from '../../../projections/access/listing.ts';
import { decideAddRule, decideDeleteRule, requireRule } from '../../commands/access/rules.ts';
import { type ApiContext, type App, commandOf } from '../context.ts';
import { AccessRuleBody, AccessRuleParams } from '../schemas/access.ts';

export function accessEndpoints(app: App, { views, executor }: ApiContext): void {
  app.get('/v1/access-rules', () => ({ rules: listedRules(views) }));

  app.post('/v1/access-rules', { schema: { body: AccessRuleBody } }, (request, reply) => {
    const { events } = executor.execute(commandOf(request), (now, at) =>
      decideAddRule(now, request.body, at),
    );
    return reply.code(201).send(shownRule(views.sites(), requireRule(views, events[0]?.entity ?? '')));
  });

  app.delete('/v1/access-rules/:id', { schema: { params: AccessRuleParams } }, (request, reply) => {
    executor.execute(commandOf(request), (now, at) => decideDeleteRule(now, request.params.id, at));
    return reply.code(204).send();
  });
}
