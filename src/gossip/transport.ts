import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { Agent, type buildConnector, type DiagnosticsChannel, errors, request } from 'undici';
import type { Delivery } from '../kernel/contract.ts';
import { authorityOf } from '../vocabulary/net/endpoint.ts';
import { createDeadAddresses } from './dead-addresses.ts';
import type { TransportFault } from './failures.ts';
import type { PostOptions, PostOutcome, Transport } from './machine/core.ts';
import { MAX_BODY } from './parameters.ts';

export interface HttpTransport extends Transport {
  /** Closes every connection; requests under way fail. */
  close(): Promise<void>;
  /** The same, but later requests open new connections. */
  reconnect(): void;
}

/** Connections to one endpoint: a long pull must not hold up heartbeats and pushes. */
const CONNECTIONS = 4;
/** Idle connections are kept longer than a default heartbeat, so that a quiet cluster does not reconnect, ms. */
const KEEP_ALIVE = 30_000;

/** An endpoint has so long to connect before the next one is dialed too, ms: TCP and TLS on a line of 600 ms. */
const STAGGER_MS = 1_500;

/** The first endpoint that refuses is dialed again so often while others are silent, ms: its agent may be restarting. */
const REDIAL_MS = 2_000;

/** A shorter round trip fits any connector's usual limit, ms. */
const SLOW_ROUND_TRIP_MS = 1_000;

const SENT = 'undici:client:sendHeaders';

const BY_CODE: Readonly<Record<string, TransportFault>> = {
  ECONNREFUSED: 'refused',
  ETIMEDOUT: 'timeout',
  UND_ERR_CONNECT_TIMEOUT: 'timeout',
  UND_ERR_HEADERS_TIMEOUT: 'timeout',
  UND_ERR_BODY_TIMEOUT: 'timeout',
  ENOTFOUND: 'not_found',
  EAI_AGAIN: 'not_found',
  EHOSTUNREACH: 'no_route',
  ENETUNREACH: 'no_route',
  EADDRNOTAVAIL: 'no_route',
  UND_ERR_RES_EXCEEDED_MAX_SIZE: 'too_large',
};

/** A fault of the way to the host: another URL of the same host and port would meet it too. */
const BELOW_HTTP: ReadonlySet<TransportFault> = new Set(['refused', 'timeout', 'not_found', 'no_route']);

function faultOf(error: unknown): TransportFault {
  if (error instanceof AggregateError) {
    // Happy eyeballs: one error an address; a refusal says more than a missing route.
    const faults = error.errors.map(faultOf);
    return (['refused', 'timeout'] as const).find((fault) => faults.includes(fault)) ?? faults[0] ?? 'reset';
  }
  if (!(error instanceof Error)) return 'reset';
  const code = 'code' in error && typeof error.code === 'string' ? error.code : '';
  const known = BY_CODE[code];
  if (known !== undefined) return known;
  if (error instanceof errors.HTTPParserError || code.startsWith('ERR_SSL') || code === 'EPROTO')
    return 'not_arctic';
  return error.cause === undefined ? 'reset' : faultOf(error.cause);
}

/** Requests to other agents over pooled HTTP connections. */
export function createHttpTransport(
  options: {
    /** Another way to open connections, such as one that marks its sockets. */ readonly connect?: buildConnector.connector;
    /** Gets the result of each request that has left. True: another uplink is worth a try at once. */
    readonly judge?: ((socket: Socket, delivery: Delivery) => boolean) | undefined;
  } = {},
): HttpTransport {
  const { judge } = options;
  /** By body: gets the connection that a request takes. undici tells that in no other way. */
  const listeners = new WeakMap<object, (socket: Socket) => void>();
  const onSent = (message: unknown): void => {
    const { request, socket } = message as DiagnosticsChannel.ClientSendHeadersMessage;
    listeners.get(Reflect.get(request, 'body'))?.(socket);
  };
  subscribe(SENT, onSent);
  /** By origin, ms. Only the slow ones are kept. */
  const roundTrips = new Map<string, number>();
  const { connect } = options;
  const connectInTime: buildConnector.connector | undefined =
    connect &&
    ((target, callback) => {
      const roundTripMs = roundTrips.get(`${target.protocol}//${target.host}`);
      connect(Object.assign({ roundTripMs }, target), callback);
    });
  const createAgent = () =>
    new Agent({
      connections: CONNECTIONS,
      keepAliveTimeout: KEEP_ALIVE,
      keepAliveMaxTimeout: KEEP_ALIVE,
      maxResponseSize: MAX_BODY,
      // The handshake and the sealed answers authenticate the peer, not a certificate's name.
      connect: connectInTime ?? { rejectUnauthorized: false, timeout: 5_000 },
    });
  let agent = createAgent();
  const dead = createDeadAddresses();

  const postOnce = async (
    endpoint: string,
    options: PostOptions,
    attempt: { readonly signal: AbortSignal; readonly onSent: () => void },
  ): Promise<PostOutcome> => {
    const pool = agent;
    const sent = Buffer.from(options.body.buffer, options.body.byteOffset, options.body.byteLength);
    let socket: Socket | undefined;
    listeners.set(sent, (taken) => {
      socket = taken;
      dead.noteRequest(endpoint, taken);
      attempt.onSent();
    });
    const tell = (delivery: Delivery): boolean =>
      socket !== undefined && !pool.destroyed && judge?.(socket, delivery) === true;
    // AbortSignal.any would let the collector take a timeout's signal.
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(new errors.HeadersTimeoutError()), options.timeoutMs).unref();
    attempt.signal.addEventListener('abort', () => abort.abort());
    try {
      const response = await request(new URL(options.path, endpoint), {
        dispatcher: pool,
        method: 'POST',
        headers: { 'content-type': options.contentType },
        body: sent,
        signal: abort.signal,
      });
      const body = new Uint8Array(await response.body.arrayBuffer());
      const { statusCode: status } = response;
      dead.noteAnswer(endpoint, socket);
      return { kind: 'answer', status, body, endpoint, judge: (isPeer) => tell(isPeer ? 'peer' : 'foreign') };
    } catch (error) {
      const fault = faultOf(error);
      if (fault === 'timeout') dead.noteSilence(endpoint);
      if (!tell(fault === 'not_arctic' ? 'foreign' : 'none')) return { kind: 'fault', fault };
      return postOnce(endpoint, { ...options, body: options.renew?.() ?? options.body }, attempt);
    } finally {
      clearTimeout(timer);
    }
  };

  /** The request leaves on the first connection that opens. An endpoint that fails hands it to the next. */
  function post(options: PostOptions, done: (outcome: PostOutcome) => void): void {
    const pool = agent;
    const running = new Map<AbortController, string>();
    let waiting = [...options.endpoints];
    let first: PostOutcome | undefined;
    let isLate = false;
    let isSent = false;
    let { body } = options;
    let stagger: NodeJS.Timeout | undefined;
    let sender: AbortController | undefined;
    let refusing: string | undefined;
    function keepOnly(kept: AbortController | undefined): void {
      clearTimeout(stagger);
      sender = kept;
      for (const [other, endpoint] of running) {
        if (other === kept) continue;
        running.delete(other);
        other.abort();
        if (endpoint !== refusing) waiting.push(endpoint);
      }
    }
    function redial(endpoint: string): void {
      if ([...running.keys()].some((attempt) => attempt !== sender)) start(endpoint);
    }
    function startNext(): void {
      clearTimeout(stagger);
      const dialed = [...running.values()].map(authorityOf);
      const endpoint = dead.best(waiting.filter((one) => !dialed.includes(authorityOf(one))));
      waiting = waiting.filter((one) => one !== endpoint);
      if (endpoint === undefined) {
        const outcome = first ?? { kind: 'fault', fault: 'no_route' };
        if (running.size === 0)
          done(outcome.kind === 'fault' && !isSent ? { ...outcome, isUnsent: true } : outcome);
        return;
      }
      if (isLate && running.size === 0) body = options.renew?.() ?? body;
      if (waiting.length > 0) stagger = setTimeout(overtake, STAGGER_MS, endpoint);
      start(endpoint);
    }
    function overtake(slow: string): void {
      dead.noteSilence(slow);
      startNext();
    }
    function start(endpoint: string): void {
      const attempt = new AbortController();
      running.set(attempt, endpoint);
      function onSent(): void {
        isSent = true;
        keepOnly(attempt);
      }
      void postOnce(endpoint, { ...options, body }, { signal: attempt.signal, onSent }).then((outcome) => {
        if (!running.delete(attempt)) return;
        if (outcome.kind === 'answer' || pool.destroyed) {
          keepOnly(undefined);
          return done(outcome);
        }
        if (BELOW_HTTP.has(outcome.fault))
          waiting = waiting.filter((other) => authorityOf(other) !== authorityOf(endpoint));
        const isRedial = endpoint === refusing;
        if (outcome.fault === 'refused' && (isRedial || refusing === undefined)) {
          // The first URL of that address has the scheme that worked last.
          refusing = options.endpoints.find((other) => authorityOf(other) === authorityOf(endpoint));
          setTimeout(redial, REDIAL_MS, refusing ?? endpoint).unref();
        }
        isLate = outcome.fault === 'timeout';
        first ??= outcome;
        if (!isRedial || running.size === 0) startNext();
      });
    }
    queueMicrotask(startNext);
  }

  return {
    post,
    noteRoundTrip(endpoint, ms) {
      if (ms >= SLOW_ROUND_TRIP_MS) roundTrips.set(new URL(endpoint).origin, ms);
      else if (roundTrips.size > 0) roundTrips.delete(new URL(endpoint).origin);
    },
    reconnect() {
      void agent.destroy();
      agent = createAgent();
    },
    async close() {
      unsubscribe(SENT, onSent);
      await agent.destroy();
    },
  };
}
