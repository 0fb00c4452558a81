import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Clock } from '../../src/vocabulary/clock.ts';
import { connectionFailure, errorCode, type Failure } from '../failure.ts';
import { startProgress } from '../output/progress.ts';
import type { Terminal } from '../output/terminal.ts';
import { openConnector } from './connector.ts';
import { maskBody, maskHeader } from './masking.ts';
import { Distrust, judgeCertificate, type Trust } from './trust.ts';

/** One HTTP request to one agent. */
export interface Request {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly base: string;
  /** Path with its query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
  /** Shortens the timeout of the exchange. */
  readonly timeoutMs?: number | undefined;
}

export interface Answer {
  readonly status: number;
  readonly contentType: string;
  readonly text: string;
}

export interface Exchange {
  send(request: Request): Promise<Answer>;
  /** The body as it comes, for an endless answer; a refusal is read whole. */
  open(request: Request): Promise<Answer | AsyncIterable<Uint8Array>>;
  close(): Promise<void>;
}

export interface ExchangeOptions {
  readonly timeoutMs: number;
  readonly debug: boolean;
  readonly trace: boolean;
  /** Any certificate will do, because nothing secret is said. */
  readonly trusting?: boolean;
  /** By default the system's authorities decide. */
  readonly trust?: Trust;
}

/** Longest wait for a connection: an agent on the far side of the world answers in well under this. */
const CONNECT_MS = 5_000;
/** A busy agent still responds to its liveness probe at once. */
const LIVEZ = '/livez';
const PROBE_MS = 1_000;

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'the connection was closed by the other side',
  EPIPE: 'the connection was closed by the other side',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'the network is unreachable',
  ENOTFOUND: 'the name does not resolve',
  EAI_AGAIN: 'the name server does not respond',
  ETIMEDOUT: 'connection timeout',
  CONNECT_TIMEOUT: 'connection timeout',
  HEADERS_TIMEOUT: 'no response in time',
  ERR_INVALID_URL: 'the URL is not valid',
};

/** The request never left this host, so sending it elsewhere cannot do it twice. */
const NEVER_SENT = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
  'ETIMEDOUT',
  'CONNECT_TIMEOUT',
]);

const NO_TLS = new Set(['ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG', 'EPROTO']);

/** What went wrong between this host and an agent. */
export class Unreachable extends Error {
  readonly base: string;
  readonly reason: string;
  readonly neverSent: boolean;
  /** Somebody answers there whose certificate is not trusted. */
  readonly distrusted: boolean;
  /** It is not the pinned one. */
  readonly changed: boolean;
  readonly lacksTls: boolean;
  /** The agent is alive, and its response took longer than the timeout. */
  isSlow = false;

  constructor(base: string, reason: string, neverSent: boolean, options: ErrorOptions) {
    super(`${base}: ${reason}`, options);
    const code = errorCode(options.cause) ?? '';
    this.name = 'Unreachable';
    this.base = base;
    this.reason = reason;
    this.neverSent = neverSent;
    this.distrusted = options.cause instanceof Distrust;
    this.changed = options.cause instanceof Distrust && options.cause.changed;
    this.lacksTls = NO_TLS.has(code);
  }

  toFailure(): Failure {
    if (this.isSlow)
      return connectionFailure(
        `the agent at ${this.base} is running, but it did not finish the request: ${this.reason}. Raise --timeout. For a question about the past, you can also give a shorter period with --since.`,
        this,
      );
    const remedy =
      this.trustRemedy ??
      "Check that the agent is running on that host ('systemctl status arctic') and that its port is open, or choose another agent with --url.";
    return connectionFailure(`cannot reach the agent at ${this.base}: ${this.reason}. ${remedy}`, this);
  }

  /** What to do about a certificate that is missing or not trusted; undefined where that is not the matter. */
  get trustRemedy(): string | undefined {
    const login = (base: string) => `'arctic login ${base}'`;
    if (this.lacksTls)
      return 'No secret was sent. If an agent of 1.11 runs there, upgrade it, or run the command on its host.';
    if (this.changed)
      return `No secret was sent. If the certificate was replaced on purpose, run ${login(this.base)} and compare the fingerprint.`;
    return this.distrusted
      ? `Run ${login(this.base)} to check and pin the certificate. To trust its certificate authority instead, set NODE_EXTRA_CA_CERTS=FILE.`
      : undefined;
  }
}

const isTimeout = (error: unknown): boolean =>
  error instanceof Error && (error.name === 'TimeoutError' || error.name === 'AbortError');

function unreachable(base: string, error: unknown, timeoutMs: number): Unreachable {
  const code = errorCode(error) ?? '';
  const reason = isTimeout(error)
    ? `no response within ${timeoutMs} ms`
    : code.startsWith('HPE_')
      ? 'it does not speak HTTP'
      : NO_TLS.has(code)
        ? 'it does not speak TLS'
        : (reasons[code] ?? (error instanceof Error ? error.message : String(error)));
  return new Unreachable(base, reason, NEVER_SENT.has(code) || error instanceof Distrust, { cause: error });
}

export function createExchange(
  options: ExchangeOptions,
  deps: { terminal: Terminal; clock: Clock },
): Exchange {
  const { terminal, clock } = deps;
  const trust: Trust = options.trusting ? () => 'trusted' : (options.trust ?? judgeCertificate);
  const connector = openConnector(Math.min(CONNECT_MS, options.timeoutMs), trust);

  const timeoutOf = ({ timeoutMs = options.timeoutMs }: Request): number =>
    Math.min(timeoutMs, options.timeoutMs);

  const traceRequest = (request: Request) => {
    if (!options.trace) return;
    terminal.note(`> ${request.method} ${request.base}${request.path}`);
    for (const [name, value] of Object.entries(request.headers))
      terminal.note(`> ${name}: ${maskHeader(name, value)}`);
    const body = maskBody(request.body ?? '', request.headers['content-type'] ?? '');
    for (const line of body === '' ? [] : ['', ...body.split('\n')]) terminal.note(`> ${line}`.trimEnd());
  };
  const traceAnswer = (answer: Answer, headers: IncomingHttpHeaders) => {
    if (!options.trace) return;
    terminal.note(`< ${answer.status}`);
    for (const [name, value] of Object.entries(headers))
      terminal.note(
        `< ${name}: ${maskHeader(name, Array.isArray(value) ? value.join(', ') : (value ?? ''))}`,
      );
    const body = maskBody(answer.text, answer.contentType);
    for (const line of body === '' ? [] : ['', ...body.split('\n')]) terminal.note(`< ${line}`.trimEnd());
  };

  const start = (request: Request, signal: AbortSignal | undefined): Promise<IncomingMessage> =>
    connector.request({
      method: request.method,
      base: request.base,
      path: request.path,
      headers: request.headers,
      body: request.body,
      signal,
      headersTimeoutMs: options.timeoutMs,
    });

  const readWhole = async (response: IncomingMessage): Promise<Answer> => {
    const chunks: Buffer[] = [];
    for await (const chunk of response) chunks.push(Buffer.from(chunk));
    const answer = {
      status: response.statusCode ?? 0,
      contentType: response.headers['content-type'] ?? '',
      text: Buffer.concat(chunks).toString('utf8'),
    };
    traceAnswer(answer, response.headers);
    return answer;
  };

  const observed = async <T>(request: Request, run: () => Promise<{ status: number; result: T }>) => {
    const began = clock.monotonic();
    const done = startProgress(deps, `waiting for ${request.base}`).end;
    traceRequest(request);
    const log = (outcome: string) => {
      if (options.debug)
        terminal.note(
          `debug: ${request.method} ${request.base}${request.path} ${outcome} ` +
            `${(clock.monotonic() - began).toFixed(0)} ms`,
        );
    };
    try {
      const { status, result } = await run();
      done();
      log(String(status));
      return result;
    } catch (error) {
      done();
      const failure = unreachable(request.base, error, timeoutOf(request));
      log(`failed (${failure.reason})`);
      throw failure;
    }
  };

  /** Tells a busy agent from a dead one. The wait for another member, which has its own timeout, is not prolonged. */
  async function isAlive({ base, path, timeoutMs }: Request): Promise<boolean> {
    if (timeoutMs !== undefined || path === LIVEZ) return false;
    const probe = { method: 'GET', base, path: LIVEZ, headers: {} } as const;
    return start(probe, AbortSignal.timeout(PROBE_MS))
      .then(readWhole)
      .then(
        ({ status }) => status === 200,
        () => false,
      );
  }

  return {
    async send(request) {
      return observed(request, async () => {
        const whole = await readWhole(await start(request, AbortSignal.timeout(timeoutOf(request))));
        return { status: whole.status, result: whole };
      }).catch(async (error: unknown) => {
        if (error instanceof Unreachable && isTimeout(error.cause)) error.isSlow = await isAlive(request);
        throw error;
      });
    },
    open: (request) =>
      observed<Answer | AsyncIterable<Uint8Array>>(request, async () => {
        // Only the wait for the head is bounded; the body goes on for as long as the person watches.
        const response = await start(request, undefined);
        if (response.statusCode === 200) return { status: 200, result: response };
        const answer = await readWhole(response);
        return { status: answer.status, result: answer };
      }),
    close: async () => connector.close(),
  };
}
