import {
  type ClientRequest,
  Agent as HttpAgent,
  type IncomingMessage,
  request as requestHttp,
} from 'node:http';
import { Agent as HttpsAgent, request as requestHttps } from 'node:https';
import { isIP } from 'node:net';
import { lookupAnyFamily } from './lookup.ts';
import { isThisHost } from './this-host.ts';

/** One request as it goes out. */
export interface Outgoing {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
  readonly signal: AbortSignal | undefined;
  /** Longest wait for the head of the answer once the request is sent, ms. */
  readonly headersTimeoutMs: number;
}

/** HTTP over connections that are kept while a command runs. node:http rather than undici: it is there at once, undici takes longer to load than most commands take to run. */
export interface Connector {
  /** The answer as soon as its head has come; its body is still to be read. */
  request(outgoing: Outgoing): Promise<IncomingMessage>;
  close(): void;
}

const LATENESS = {
  // The system's own code: it tries for longer than anybody waits here.
  EAI_AGAIN: 'the name server does not answer',
  CONNECT_TIMEOUT: 'connection timeout',
  HEADERS_TIMEOUT: 'no answer in time',
} as const;
type Lateness = keyof typeof LATENESS;

/**
 * @param connectTimeoutMs longest wait for a connection
 * @param trusting whatever certificate is shown is taken, because nothing secret is said
 */
export function openConnector(connectTimeoutMs: number, trusting = false): Connector {
  const plain = new HttpAgent({ keepAlive: true });
  const secure = new HttpsAgent({ keepAlive: true });

  const start = ({ method, url, headers, body, signal }: Outgoing): ClientRequest => {
    const isSecure = url.startsWith('https:');
    const length = body === undefined ? {} : { 'content-length': String(Buffer.byteLength(body)) };
    const options = {
      method,
      headers: { ...headers, ...length },
      lookup: lookupAnyFamily,
      agent: isSecure ? secure : plain,
      // Nobody stands between this host and itself, and few certificates hold 'localhost'.
      ...(isSecure && (trusting || isThisHost(url)) ? { rejectUnauthorized: false } : {}),
      ...(signal === undefined ? {} : { signal }),
    };
    return isSecure ? requestHttps(url, options) : requestHttp(url, options);
  };

  return {
    request: (outgoing) =>
      new Promise((resolve, reject) => {
        const sent = start(outgoing);
        let timer: NodeJS.Timeout | undefined;
        let late: Lateness = isIP(sent.host) === 0 ? 'EAI_AGAIN' : 'CONNECT_TIMEOUT';
        const waitFor = (ms: number) => {
          clearTimeout(timer);
          timer = setTimeout(
            () => sent.destroy(Object.assign(new Error(LATENESS[late]), { code: late })),
            ms,
          );
        };
        const connected = () => {
          late = 'HEADERS_TIMEOUT';
          waitFor(outgoing.headersTimeoutMs);
        };
        waitFor(connectTimeoutMs);
        sent.once('socket', (socket) => {
          const ready = outgoing.url.startsWith('https:') ? 'secureConnect' : 'connect';
          if (socket.connecting) {
            socket.once('lookup', () => {
              late = 'CONNECT_TIMEOUT';
            });
            socket.once(ready, connected);
          } else connected();
        });
        sent.once('response', (response) => {
          clearTimeout(timer);
          resolve(response);
        });
        // Stays for the whole exchange: what goes wrong later is told by the body.
        sent.on('error', (error) => {
          clearTimeout(timer);
          reject(error);
        });
        sent.end(outgoing.body);
      }),
    close() {
      plain.destroy();
      secure.destroy();
    },
  };
}
