import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import type { Server } from 'node:http';
import { createServer, type Server as HttpsServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox';
import Fastify, { type FastifyError, type RouteOptions } from 'fastify';
import type { WriteQueue } from '../../events/log/contract.ts';
import { createDirectory } from '../../projections/history/directory.ts';
import { isMember } from '../commands/peers.ts';
import type { Facts } from '../health/facts.ts';
import { createTokens } from '../identity/tokens.ts';
import { nextSlice } from '../scheduling/slices.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { newCorrelationId } from '../vocabulary/ids.ts';
import { exceededJsonLimit } from '../vocabulary/json-limits.ts';
import { consoleLinkEndpoints } from './auth/console-links.ts';
import { createCredentialUse } from './auth/credential-use.ts';
import { createGatekeeper } from './auth/gatekeeper.ts';
import { createSeriesLimit } from './auth/member-metrics.ts';
import { oauthEndpoints } from './auth/oauth.ts';
import { screenPlain } from './auth/plain-requests.ts';
import { createRefusals } from './auth/refusals.ts';
import { createRevocations } from './auth/revocations.ts';
import { identifyServiceClients } from './auth/service-clients.ts';
import { noteBody, noteLastSeq, requireSignedBody } from './auth/site-requests.ts';
import { factsOf } from './conditions.ts';
import type { ApiContext, App } from './context.ts';
import { accessEndpoints } from './handlers/access.ts';
import { auditEndpoints } from './handlers/audit.ts';
import { bootstrapEndpoints } from './handlers/bootstrap.ts';
import { changeEndpoints } from './handlers/changes.ts';
import { clusterEndpoints } from './handlers/cluster.ts';
import { consoleEndpoints } from './handlers/console.ts';
import { copyEndpoints } from './handlers/copies.ts';
import { credentialEndpoints } from './handlers/credentials.ts';
import { driftEndpoints } from './handlers/drift.ts';
import { dryRunRoute } from './handlers/dry-run.ts';
import { createEventRows } from './handlers/event-rows.ts';
import { createEventStreams } from './handlers/event-stream.ts';
import { eventEndpoints } from './handlers/events.ts';
import { healthEndpoints } from './handlers/health.ts';
import { invitationEndpoints } from './handlers/invitations.ts';
import { lineTestEndpoints } from './handlers/line-test.ts';
import { metricEndpoints } from './handlers/metrics.ts';
import { peerSideEndpoints } from './handlers/peer-side.ts';
import { peerEndpoints } from './handlers/peers.ts';
import { questionEndpoints } from './handlers/questions.ts';
import { replayEndpoints } from './handlers/replay.ts';
import { routeEndpoints } from './handlers/routes.ts';
import { serviceEndpoints } from './handlers/services.ts';
import { siteEndpoints } from './handlers/sites.ts';
import { wayBackEndpoints } from './handlers/way-back.ts';
import { whichEndpoints } from './handlers/which.ts';
import { answerError, errorBody } from './http/error-answers.ts';
import { serialise } from './http/json.ts';
import { helloOf } from './http/links.ts';
import { isOwnSocket } from './http/proxy.ts';
import { represent } from './http/representation.ts';
import { type SharedPort, sharePort } from './http/shared-port.ts';
import { tlsOptionsOf } from './http/tls-options.ts';
import { validatorCompiler } from './http/validation.ts';
import { allowWriteBack } from './http/write-back.ts';
import { limitConnections } from './limits/connections.ts';
import { createHeldBytes } from './limits/held-bytes.ts';
import { createLanes } from './limits/lanes.ts';
import { createPacing } from './limits/pacing.ts';
import { limitStrangers, type Strangers } from './limits/strangers.ts';
import { type Described, openApiEndpoints } from './openapi/document.ts';
import { createOwnChanges } from './own-changes.ts';
import { askingAgent } from './past/agent.ts';
import type { ApiDeps, ApiOptions } from './ports.ts';
import { operationOf } from './schemas/operations.ts';
import { stateEndpoints } from './state/endpoint.ts';
import { createReporter, type Reporter } from './state/own-report.ts';
import { timelineEndpoints } from './timeline/endpoints.ts';
import { deviationFacts } from './traffic/deviations.ts';
import { measurementEndpoints } from './traffic/measurements.ts';
import { trafficEndpoints } from './traffic/traffic.ts';
import { createWaitingHosts } from './waiting-hosts.ts';

/** Is there when the kernel has IPv6 (proc_pid_net(5)). */
const IPV6_ADDRESSES = '/proc/net/if_inet6';
const BODY_LIMIT_BYTES = 1_048_576;
/** A body of this many characters is parsed and validated in separate turns. */
const LONG_BODY = 100_000;
/** A whole request must have come by then: what a slow-drip client can hold. */
const REQUEST_TIMEOUT_MS = 30_000;
const HEADERS_TIMEOUT_MS = 15_000;
const KEEP_ALIVE_MS = 75_000;
/** Requests under way get so long to finish when the agent stops. */
const STOP_GRACE_MS = 5_000;
/** How often the two limits above are enforced; the default of 30 s would double them. */
const CONNECTIONS_CHECK_MS = 2_000;

export interface Api {
  /** Fastify's own object, for `inject` and for more plugins before `start`. */
  readonly app: App;
  /** For the table of conditions: all that the agent knows, or only its counts of traffic. */
  readonly facts: { all(): Facts; traffic(): Facts };
  readonly reporter: Reporter;
  /** For the requests that pass Fastify by: CONNECT. */
  readonly vouch: Strangers['vouch'];
  readonly ownChanges: ReturnType<typeof createOwnChanges>;
  /** New connections get this certificate. */
  useCertificate(tls: ApiOptions['tls']): void;
  /** Listens; gives where. Refuses with UNAVAILABLE, naming the port and its setting, when it cannot. */
  start(): Promise<{ readonly host: string; readonly port: number }>;
  /** Ends event streams, lets requests under way finish, and closes. */
  stop(): Promise<void>;
}

/** The HTTP API of one agent. Nothing listens before `start()`. */
export function createApi(options: ApiOptions, deps: ApiDeps & { readonly listen?: typeof listen }): Api {
  const { clock, ids, logger, log, identity, executor, projections } = deps;
  const { views } = projections;
  let certificate = new X509Certificate(options.tls.cert);
  const directory = createDirectory(log, views);
  const context: ApiContext = {
    ...deps,
    options,
    views,
    directory,
    askPast: askingAgent(deps, directory),
    tokens: createTokens({
      identity,
      clock,
      ids,
      issuers: () =>
        views.peers
          .list()
          .filter((peer) => (isMember(peer) && peer.role === undefined) || peer.id === identity.peerId),
    }),
    revocations: createRevocations(deps),
    certificate: () => certificate,
    credentialUse: createCredentialUse({ clock, log, executor, logger }),
    refusals: createRefusals({ clock, log, logger }),
    heldBytes: createHeldBytes(),
    seriesLimit: createSeriesLimit(clock),
    waitingHosts: createWaitingHosts(identity.peerId, { views, clock }),
  };
  const rows = createEventRows(context);
  const streams = createEventStreams({ log, rows, clock, logger });
  const { app, sharedPort } = createFastify(options, context);
  const strangers = limitStrangers(app.server, {
    clock,
    warn: (fields, text) => logger.warn(fields, text),
    isExempt: (socket) => isOwnSocket(socket) || deps.isHeld?.(socket) === true,
  });
  if (deps.serviceClientOf) identifyServiceClients(app.server, views, deps.serviceClientOf);
  const admit = createGatekeeper(context);
  const pace = createPacing();
  const putInLane = createLanes(context);

  app.decorateRequest('caller', null as never);
  app.decorateRequest('isProvenPeer', false);
  app.addHook('onRequest', async (request, reply) => {
    reply.header('x-request-id', request.id);
    // A pipelined request waits for the answer before it. Until then its response has no socket, and would not report a close.
    if (reply.raw.socket === null) await once(reply.raw, 'socket');
    // Probes and the heartbeats of peers never wait behind a burst.
    if (!/^\/(livez|readyz|v1\/peer\/)/.test(request.url)) await pace(reply);
    const answered = await admit(request, reply);
    if (request.caller.kind !== 'anonymous') strangers.vouch(request.socket);
    return answered;
  });
  // Gossip, or the member that a request was forwarded to, has checked the proof. Anybody's hello gets an answer.
  app.addHook('onSend', async (request, reply) => {
    const scope = operationOf(request.method, request.routeOptions.url ?? '')?.scope ?? 'none';
    const isProven = scope === 'peer' ? request.isProvenPeer : scope !== 'none';
    if (isProven && reply.statusCode === 200) strangers.vouch(request.socket);
  });
  const described: Described[] = [];
  const dryRuns: RouteOptions[] = [];
  app.addHook('onRoute', (route) => {
    for (const method of [route.method].flat()) {
      const operation = operationOf(method, route.url);
      if (operation === undefined)
        throw new Error(`${method} ${route.url} has no row in schemas/operations.ts`);
      allowWriteBack(route, operation);
      if (operation.dryRun) dryRuns.push(dryRunRoute(route, context));
      // Gossip queues its requests itself.
      if (method !== 'GET' && method !== 'HEAD' && !/^\/v1\/(peer|oauth)\//.test(route.url))
        startBetweenWrites(route, log.writes);
      putInLane(route, operation);
      if (method !== 'HEAD' && !route.schema?.hide) described.push({ method, route, operation });
    }
  });
  app.addHook('preValidation', requireSignedBody);
  app.addHook('preSerialization', serialise);
  app.addHook('onSend', noteLastSeq(context));
  app.addHook('onSend', represent);
  app.addHook('onResponse', async (request, reply) => {
    const { caller } = request;
    const line = {
      method: request.method,
      path: request.url.split('?')[0],
      status: reply.statusCode,
      ms: Math.round(reply.elapsedTime * 10) / 10,
      client: caller?.clientId ?? caller?.kind,
      client_name: caller?.clientId ? context.directory.nameOf(caller.clientId) : undefined,
      address: caller?.address,
      request_id: request.id,
    };
    const reads = request.method === 'GET' || request.method === 'HEAD';
    const forbidden = reply.statusCode === 403 && caller?.kind === 'client';
    if ((reads && !forbidden) || request.url.startsWith('/v1/peer/')) {
      logger.debug(line, 'request');
    } else {
      logger.info(line, 'request');
    }
  });
  app.addHook('preClose', async () => {
    sharedPort?.closeSilent();
    streams.close();
  });

  app.register(async (scope) => {
    const routes = scope.withTypeProvider<TypeBoxTypeProvider>();
    metricEndpoints(routes, context);
    healthEndpoints(routes, context);
    bootstrapEndpoints(routes, context);
    oauthEndpoints(routes, context);
    peerEndpoints(routes, context);
    invitationEndpoints(routes, context);
    serviceEndpoints(routes, context);
    lineTestEndpoints(routes, context);
    wayBackEndpoints(routes, context);
    routeEndpoints(routes, context);
    siteEndpoints(routes, context);
    accessEndpoints(routes, context);
    changeEndpoints(routes, context);
    credentialEndpoints(routes, context);
    clusterEndpoints(routes, context);
    stateEndpoints(routes, context);
    eventEndpoints(routes, context, rows, streams);
    replayEndpoints(routes, context);
    driftEndpoints(routes, context, context);
    trafficEndpoints(routes, context);
    measurementEndpoints(routes, context);
    auditEndpoints(routes, context);
    copyEndpoints(routes, context);
    timelineEndpoints(routes, context);
    consoleEndpoints(routes, context);
    consoleLinkEndpoints(routes, context);
    questionEndpoints(routes, context, context);
    whichEndpoints(routes, context, context);
    peerSideEndpoints(routes, context);
    for (const route of dryRuns) routes.route(route);
    openApiEndpoints(routes, options.version, described);
  });

  return {
    app,
    vouch: strangers.vouch,
    ownChanges: createOwnChanges(context),
    reporter: createReporter(context),
    facts: {
      all: () => factsOf(context),
      traffic: () => ({ now: clock.now(), deviations: deviationFacts(context) }),
    },
    useCertificate(tls) {
      (app.server as unknown as HttpsServer).setSecureContext(tlsOptionsOf(tls));
      certificate = new X509Certificate(tls.cert);
    },
    async start() {
      const { address, port } = await (deps.listen ?? listen)(app, options).catch((error: unknown) => {
        throw listenRefusal(options, error);
      });
      logger.info({ address, port }, 'the API is listening');
      return { host: address, port };
    },
    async stop() {
      const cancel = clock.after(STOP_GRACE_MS, () => {
        app.server.closeAllConnections();
        sharedPort?.closeAll();
      });
      try {
        await app.close();
      } finally {
        cancel();
        context.refusals.stop();
        context.revocations.stop();
      }
    },
  };
}

export async function listen(app: App, options: Pick<ApiOptions, 'host' | 'port'>): Promise<AddressInfo> {
  // A kernel without IPv6 has no dual-stack socket; the default address must still start there.
  const host = options.host === '::' && !existsSync(IPV6_ADDRESSES) ? '0.0.0.0' : options.host;
  await app.listen({ host, port: options.port, backlog: 4_096 });
  return app.server.address() as AddressInfo;
}

/** No write is under way when the handler starts, so its reads still hold when it executes a command in the same tick. */
function startBetweenWrites(route: RouteOptions, writes: WriteQueue): void {
  const { handler } = route;
  route.handler = (request, reply) => {
    const handle = async () => handler.call(request.server, request, reply);
    return new Promise((resolve) => writes.whenFree(() => resolve(handle())));
  };
}

function createFastify(
  options: ApiOptions,
  context: ApiContext,
): { app: App; sharedPort: SharedPort | undefined } {
  const { clock, ids, logger } = context;
  let sharedPort: SharedPort | undefined;
  const app = Fastify({
    logger: false,
    trustProxy: options.trustedProxies.length > 0 && [...options.trustedProxies],
    bodyLimit: BODY_LIMIT_BYTES,
    forceCloseConnections: 'idle',
    return503OnClosing: false,
    genReqId: (request) => {
      const given = request.headers['x-request-id'];
      return typeof given === 'string' && /^[A-Za-z0-9._:-]{1,100}$/.test(given)
        ? given
        : newCorrelationId(ids);
    },
    serverFactory: (handler) => {
      const limits = {
        requestTimeout: REQUEST_TIMEOUT_MS,
        headersTimeout: HEADERS_TIMEOUT_MS,
        keepAliveTimeout: KEEP_ALIVE_MS,
        connectionsCheckingInterval: CONNECTIONS_CHECK_MS,
      };
      // Fastify asks of a server what node:http and node:https share; only its types tell the two apart.
      const server = createServer(
        { ...limits, ...tlsOptionsOf(options.tls) },
        screenPlain(context, handler),
      ) as unknown as Server;
      sharedPort = sharePort(server, clock, HEADERS_TIMEOUT_MS);
      limitConnections(server, { clock, warn: (fields, text) => logger.warn(fields, text) });
      return server;
    },
    clientErrorHandler(error, socket) {
      const hello = helloOf(error, socket);
      if (hello === undefined) return refuseConnection(error, socket);
      context.acceptLink?.(socket, hello);
      socket.destroy();
    },
    frameworkErrors: (error, request, reply) => answerError(logger, error, request, reply),
  }).withTypeProvider<TypeBoxTypeProvider>();

  app.setValidatorCompiler(validatorCompiler);
  app.setSerializerCompiler(() => (data) => JSON.stringify(data));
  app.setErrorHandler<FastifyError | ArcticError>((error, request, reply) => {
    if (error instanceof ArcticError) context.refusals.noteRefusal(request, error);
    return answerError(logger, error, request, reply);
  });
  const parseJson = app.getDefaultJsonParser('error', 'error');
  app.removeContentTypeParser('text/plain');
  app.addContentTypeParser('application/json', { parseAs: 'string' }, (request, body, done) => {
    noteBody(request, body as string);
    // Clients that always send the header also send it with nothing.
    if (body === '') return done(null, undefined);
    const excess = exceededJsonLimit(body as string);
    const later: typeof done = (error, value) => void nextSlice().then(() => done(error, value));
    if (excess === undefined) parseJson(request, body as string, body.length < LONG_BODY ? done : later);
    else done(new ArcticError('INVALID_REQUEST', `the request body ${excess}, so nothing was changed.`));
  });
  return { app, sharedPort };
}

/** Node leaves the socket to this listener. A half-close would let the client keep its connection, and its slot in a lane. */
function refuseConnection({ code }: { readonly code: string }, socket: Socket): void {
  const fault = code === 'ERR_HTTP_REQUEST_TIMEOUT' ? 'did not arrive in time' : 'is malformed';
  const body = JSON.stringify(
    errorBody(new ArcticError('INVALID_REQUEST', `the HTTP request ${fault} (${code}).`)),
  );
  if (socket.writable)
    socket.write(
      `HTTP/1.1 400 Bad Request\r\nContent-Type: application/json; charset=utf-8\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
    );
  socket.destroy();
}

function listenRefusal(options: ApiOptions, error: unknown): unknown {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  const where = `${options.host.includes(':') ? `[${options.host}]` : options.host}:${options.port}`;
  const why =
    code === 'EADDRINUSE'
      ? 'another process listens there; stop it, or set API_PORT to a free port'
      : code === 'EACCES'
        ? 'not permitted; run the agent as root, or set API_PORT to 1024 or more'
        : code === 'EADDRNOTAVAIL' || code === 'EAFNOSUPPORT'
          ? 'this host does not have that address; set API_BIND to one it has'
          : undefined;
  if (why === undefined) return error;
  return new ArcticError('UNAVAILABLE', `the API cannot listen on ${where}: ${why}.`, [], { cause: error });
}
