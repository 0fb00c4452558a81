import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Static } from 'typebox';
import { BOUNDS, gainOf, type LineFigures, verdictOf } from '../../../events/line-test.ts';
import type { PeerView, ServiceView } from '../../../projections/views.ts';
import { decideRecordLineTest, requireTestEntry, requireTestExit } from '../../commands/line-test.ts';
import { requireService } from '../../commands/services.ts';
import { portsReason } from '../../health/closed-ports.ts';
import { calling } from '../../scheduling/slices.ts';
import type { ServiceId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { authorityOf } from '../../vocabulary/net/endpoint.ts';
import { forwardTo } from '../auth/forward.ts';
import { HOP_HEADER } from '../auth/hop.ts';
import { type ApiContext, type App, actorOf, emptyBody } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { errorBody } from '../http/error-answers.ts';
import { wantsEventStream } from '../http/negotiation.ts';
import { type LineTest, LineTestBody } from '../schemas/line-test.ts';
import { ServiceParams } from '../schemas/services.ts';
import { servicesNow } from '../verdicts.ts';

/** Sends the head at once: a test outlasts the time that proxies and forwarding members wait for one. */
function startAnswer(reply: FastifyReply) {
  const { raw, request } = reply.hijack();
  const streams = wantsEventStream(request.headers.accept);
  const write = (type: string, data: object) =>
    raw.write(`event: ${type}\ndata: ${JSON.stringify(data)}\n\n`);
  raw.on('error', () => raw.destroy());
  raw.writeHead(200, {
    'content-type': `${streams ? 'text/event-stream' : 'application/json'}; charset=utf-8`,
    'cache-control': 'no-store',
    'x-request-id': request.id,
    'x-accel-buffering': 'no',
    connection: 'close',
  });
  // Both formats allow empty lines, which also keep the connection from looking idle.
  raw.write('\n');
  return {
    progress: (data: object) => void (streams ? write('progress', data) : raw.write('\n')),
    result(data: object): void {
      if (streams) write('result', data);
      raw.end(streams ? '' : JSON.stringify(data));
    },
    fail(error: unknown): void {
      if (!streams || !(error instanceof ArcticError)) return void raw.destroy();
      write('error', errorBody(error));
      raw.end();
    },
  };
}

export function lineTestEndpoints(app: App, context: ApiContext): void {
  const { views, identity, executor, lineTester, peerSide, logger } = context;
  app.addHook('preClose', async () => lineTester.stop());

  /** Runs before the body is read. */
  async function forwardToEntry(request: FastifyRequest<{ Params: { id: string } }>, reply: FastifyReply) {
    const service = views.services.get(request.params.id as ServiceId);
    const entry = service && requireTestEntry(views, service);
    if (entry === undefined || entry.id === identity.peerId) return undefined;
    // A recovery token must not leave its host, and a request makes one hop.
    if (request.caller.kind !== 'client' || request.headers[HOP_HEADER] !== undefined)
      throw new ArcticError(
        'INVALID_REQUEST',
        `a path test must run on the service's entry, ${entry.name}, and this request cannot be ` +
          `forwarded to that host. Run the command on ${entry.name}. To run it from another ` +
          'member, use a normal credential instead of the recovery token, and omit --peer.',
      );
    request.headers['x-arctic-peer'] = entry.id;
    return forwardTo(context, entry, request, reply, request.caller.address);
  }

  function relayFault(service: ServiceView, exit: PeerView): string | undefined {
    const { paths, status } = servicesNow(context)(service);
    if (paths === undefined) return `the service does not run: ${status.tproxy.reason}`;
    if (paths.tcp.fault === null) return undefined;
    const closed = portsReason(peerSide.observed(exit.id).closed_ports);
    return `the service does not reach ${exit.name}: ${closed ?? paths.tcp.fault.reason}`;
  }

  /** The figures are worth showing also when they cannot be recorded. */
  async function record(request: FastifyRequest, service: ServiceView, figures: LineFigures) {
    try {
      const { events } = await executor.executeInSlices(
        { actor: actorOf(request.caller), correlationId: request.id },
        () => calling(() => decideRecordLineTest(service.id, figures)),
      );
      return events[0]?.id ?? null;
    } catch (err) {
      logger.warn({ err, service: service.id }, 'the result of a path test was not recorded');
      return null;
    }
  }

  app.post(
    '/v1/services/:id/test',
    {
      schema: { params: ServiceParams, body: LineTestBody },
      onRequest: forwardToEntry,
      preValidation: emptyBody,
    },
    async (request, reply) => {
      const service = requireService(views, request.params.id as ServiceId);
      const entry = requireTestEntry(views, service);
      const { paths, status } = servicesNow(context)(service);
      const exit = requireTestExit(views, service, paths?.tcp.exit, status.tproxy.reason);
      const { seconds = BOUNDS.seconds.default, megabytes = BOUNDS.megabytes.default } = request.body;
      const bounds = { seconds, megabytes };
      const scheme = peerSide.observed(exit.id).certificate === null ? 'http' : 'https';
      // The relay dials the host of the address, so that is the line to compare with.
      const recorded = [`${scheme}://${exit.address}`, ...exit.endpoints];
      // With uplinks that address may be dead, while gossip has found another.
      const proved = exit.uplinks && peerSide.observed(exit.id).proved_at;
      const endpoints = [...new Set(proved ? [`${scheme}://${authorityOf(proved)}`, ...recorded] : recorded)];
      const test = await lineTester.begin({
        serviceId: service.id,
        exit: { id: exit.id, name: exit.name, endpoints },
        held: peerSide.observed(exit.id).reached_by === 'held',
        bounds,
        limitMbps: service.bandwidth_limit_mbps,
        relayFault: () => relayFault(service, exit),
        signal: clientGone(reply),
      });
      const answer = startAnswer(reply);
      try {
        // The released event has no field for the call.
        const { call_loss, ...figures } = await test.measure(answer.progress);
        answer.result({
          service_id: service.id,
          service: service.name,
          entry: entry.name,
          exit: exit.name,
          bounds,
          ...figures,
          ...(call_loss && { call_loss }),
          gain: { download: gainOf(figures.download), upload: gainOf(figures.upload) },
          verdict: verdictOf(figures),
          event_id: await record(request, service, figures),
        } satisfies Static<typeof LineTest>);
      } catch (err) {
        if (!(err instanceof ArcticError))
          logger.error({ err, request_id: request.id }, 'a path test failed');
        answer.fail(err);
      }
    },
  );
}
