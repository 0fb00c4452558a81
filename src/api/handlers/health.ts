import { type Check, readiness } from '../../health/evaluate.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { lapseText } from '../../vocabulary/time/period.ts';
import { readinessFacts } from '../conditions.ts';
import type { ApiContext, App } from '../context.ts';
import { LogLevelBody, ReadinessQuery } from '../schemas/health.ts';
import { servicesNow } from '../verdicts.ts';

/** Fails if the verdict on a service that enters here has no exit, or is direct for all traffic. Anybody may ask, so it names nothing. */
function exitsCheck(context: ApiContext): Check {
  const nowOf = servicesNow(context);
  const faults = context.views.services.list().flatMap((service) => {
    if (service.source_peer_id !== context.identity.peerId) return [];
    const { exits, traffic, state, faults } = nowOf(service).verdict;
    return exits === null || (traffic === 'direct' && state === 'down') ? faults.slice(0, 1) : [];
  });
  const texts = [...Map.groupBy(faults, (fault) => lapseText({ ...fault, detail: null }))].map(
    ([text, { length }]) => `${length} ${length === 1 ? 'service' : 'services'} ${text}`,
  );
  return { name: 'exits', ok: texts.length === 0, detail: texts.join('; ') || '-' };
}

export function healthEndpoints(app: App, context: ApiContext): void {
  const { clock } = context;

  app.get('/livez', () => ({
    status: 'ok',
    timestamp: isoTime(clock.now()),
  }));

  app.get('/readyz', { schema: { querystring: ReadinessQuery } }, (request, reply) => {
    const checks = [...readiness(readinessFacts(context))];
    if (request.query.exits) checks.push(exitsCheck(context));
    if (request.query.pair) checks.push(context.pair?.()?.check ?? { ...exitsCheck(context), name: 'pair' });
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
