import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { Agent, type buildConnector, type DiagnosticsChannel, errors, request } from 'undici';
import { authorityOf } from '../../events/net/endpoint.ts';
import type { Delivery } from '../kernel/contract.ts';
import type { TransportFault } from './failures.ts';
import type { PostOutcome, Transport } from './machine/core.ts';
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
  if (error.name === 'TimeoutError') return 'timeout';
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
  /** The connection that each body has taken. undici tells that in no other way. */
  const sockets = new WeakMap<object, Socket>();
  const onSent = (message: unknown): void => {
    const { request, socket } = message as DiagnosticsChannel.ClientSendHeadersMessage;
    const body: unknown = Reflect.get(request, 'body');
    if (Buffer.isBuffer(body)) sockets.set(body, socket);
  };
  subscribe(SENT, onSent);
  const createAgent = () =>
    new Agent({
      connections: CONNECTIONS,
      keepAliveTimeout: KEEP_ALIVE,
      keepAliveMaxTimeout: KEEP_ALIVE,
      maxResponseSize: MAX_BODY,
      // The handshake and the sealed answers authenticate the peer, not a certificate's name.
      connect: options.connect ?? { rejectUnauthorized: false, timeout: 5_000 },
    });
  let agent = createAgent();

  const postOnce = async (
    endpoint: string,
    options: Parameters<Transport['post']>[0],
  ): Promise<PostOutcome> => {
    const pool = agent;
    const sent = Buffer.from(options.body.buffer, options.body.byteOffset, options.body.byteLength);
    const tell = (delivery: Delivery): boolean => {
      const socket = sockets.get(sent);
      return socket !== undefined && !pool.destroyed && judge?.(socket, delivery) === true;
    };
    try {
      const response = await request(new URL(options.path, endpoint), {
        dispatcher: pool,
        method: 'POST',
        headers: { 'content-type': options.contentType },
        body: sent,
        signal: AbortSignal.timeout(options.timeoutMs),
      });
      const body = new Uint8Array(await response.body.arrayBuffer());
      const { statusCode: status } = response;
      return { kind: 'answer', status, body, endpoint, judge: (isPeer) => tell(isPeer ? 'peer' : 'foreign') };
    } catch (error) {
      const fault = faultOf(error);
      if (!tell(fault === 'not_arctic' ? 'foreign' : 'none')) return { kind: 'fault', fault };
      return postOnce(endpoint, { ...options, body: options.renew?.() ?? options.body });
    }
  };

  const post = async (options: Parameters<Transport['post']>[0]): Promise<PostOutcome> => {
    const pool = agent;
    const dead = new Set<string>();
    let first: PostOutcome | undefined;
    let isLate = false;
    let { body } = options;
    for (const endpoint of options.endpoints) {
      if (dead.has(authorityOf(endpoint))) continue;
      if (isLate) body = options.renew?.() ?? body;
      const outcome = await postOnce(endpoint, { ...options, body });
      if (outcome.kind === 'answer' || pool.destroyed) return outcome;
      if (BELOW_HTTP.has(outcome.fault)) dead.add(authorityOf(endpoint));
      isLate = outcome.fault === 'timeout';
      first ??= outcome;
    }
    return first ?? { kind: 'fault', fault: 'no_route' };
  };

  return {
    post(options, done) {
      void post(options).then(done);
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
