/** HTTP to a server inside a namespace, through a unix socket that a relay there serves. */
import http from 'node:http';
import https from 'node:https';
import { createRequire } from 'node:module';
import { text as readText } from 'node:stream/consumers';
import type { Agent } from 'undici';

export interface ApiRequest {
  /** Sent as JSON, unless it is a string (sent as it is) or URLSearchParams (sent as a form). */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** Bearer token. */
  readonly token?: string;
  /** Milliseconds; 30,000 by default. */
  readonly timeout?: number;
}

export interface ApiResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
  /** The body parsed as JSON. Throws when it is none. */
  json<T = unknown>(): T;
}

export interface ApiClient {
  readonly socketPath: string;
  /** For streams and anything else undici offers; the origin's host name is only put into the Host header. */
  readonly dispatcher: Agent;
  request(method: string, path: string, options?: ApiRequest): Promise<ApiResponse>;
  close(): Promise<void>;
}

function encode(body: unknown): { readonly type?: string; readonly content?: string } {
  if (body === undefined) return {};
  if (body instanceof URLSearchParams) {
    return { type: 'application/x-www-form-urlencoded', content: body.toString() };
  }
  return { type: 'application/json', content: typeof body === 'string' ? body : JSON.stringify(body) };
}

/** Closes an idle connection before the server does, so that no request meets a closing one. */
const IDLE_MS = 4_000;

/** `request` uses Node's own client, because undici compiles its parser in every process, at half a CPU second. */
export function createApiClient(socketPath: string, origin: string): ApiClient {
  const protocol = origin.startsWith('https:') ? https : http;
  // The lab's certificates are self-signed.
  const connect = { socketPath, rejectUnauthorized: false };
  const agent = new protocol.Agent({ keepAlive: true, timeout: IDLE_MS });
  let dispatcher: Agent | undefined;
  return {
    socketPath,
    get dispatcher() {
      const undici: typeof import('undici') = createRequire(import.meta.url)('undici');
      dispatcher ??= new undici.Agent({ connect });
      return dispatcher;
    },
    async request(method, path, options = {}) {
      const { type, content } = encode(options.body);
      const timeout = options.timeout ?? 30_000;
      const url = new URL(path, origin);
      const headers = {
        host: url.host,
        ...(type === undefined ? {} : { 'content-type': type }),
        ...(content === undefined ? {} : { 'content-length': Buffer.byteLength(content) }),
        ...(options.token === undefined ? {} : { authorization: `Bearer ${options.token}` }),
        ...options.headers,
      };
      return new Promise((resolve, reject) => {
        const sent = protocol.request(url, { ...connect, agent, method, headers, timeout }, (response) =>
          readText(response).then(
            (text) =>
              resolve({
                status: response.statusCode ?? 0,
                headers: response.headers,
                text,
                json: <T>() => JSON.parse(text) as T,
              }),
            reject,
          ),
        );
        sent.on('timeout', () => sent.destroy(new Error(`${method} ${url}: no answer for ${timeout} ms`)));
        sent.on('error', reject).end(content);
      });
    },
    async close() {
      agent.destroy();
      await dispatcher?.destroy();
    },
  };
}
