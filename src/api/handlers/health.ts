import { isoTime } from '../../../events/time/hlc.ts';
import { exitsCheck, readiness } from '../../health/evaluate.ts';
import { readinessFacts } from '../conditions.ts';
import type { ApiContext, App } from '../context.ts';
import { LogLevelBody, ReadinessQuery } from '../schemas/health.ts';
import { hasRules } from '../verdicts.ts';

export function healthEndpoints(app: App, context: ApiContext): void {
  const { clock } = context;

  app.get('/livez', () => ({
    status: 'ok',
    timestamp: isoTime(clock.now()),
  }));

  app.get('/readyz', { schema: { querystring: ReadinessQuery } }, (request, reply) => {
    const checks = [...readiness(readinessFacts(context))];
    if (request.query.exits) checks.push(exitsCheck(context.exits.stranded(), hasRules(context)));
    const ready = checks.every((check) => check.ok);
    return reply.code(ready ? 200 : 503).send({
      status: ready ? 'ok' : 'unavailable',
      timestamp: isoTime(clock.now()),
      checks,
    });
  });

  app.put('/v1/log-level', { schema: { body: LogLevelBody } }, (request) => {
    const { level, seconds } = request.body;
    return { level, until: isoTime(context.setLogLevel(level, seconds * 1_000)) };
  });
}
