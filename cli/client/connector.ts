import {
  type ClientRequest,
  Agent as HttpAgent,
  type IncomingMessage,
  request as requestHttp,
} from 'node:http';
import { Agent as HttpsAgent, request as requestHttps } from 'node:https';
import { isIP, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { trustedAuthorities } from './authorities.ts';
import { lookupAnyFamily } from './lookup.ts';
import { Distrust, type Trust } from './trust.ts';

/** One request as it goes out. */
export interface Outgoing {
  readonly method: string;
  readonly base: string;
  readonly path: string;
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
  EAI_AGAIN: 'the name server does not respond',
  CONNECT_TIMEOUT: 'connection timeout',
  HEADERS_TIMEOUT: 'no response in time',
} as const;
type Lateness = keyof typeof LATENESS;

/** @param connectTimeoutMs longest wait for a connection */
export function openConnector(connectTimeoutMs: number, trust: Trust): Connector {
  const plain = new HttpAgent({ keepAlive: true });
  // `verify` decides. A resumed session would show it no certificate.
  const secure = new HttpsAgent({ keepAlive: true, rejectUnauthorized: false, maxCachedSessions: 0 });

  const start = ({ method, base, path, headers, body, signal }: Outgoing): ClientRequest => {
    const isSecure = base.startsWith('https:');
    const length = body === undefined ? {} : { 'content-length': String(Buffer.byteLength(body)) };
    const options = {
      method,
      headers: { ...headers, ...length },
      lookup: lookupAnyFamily,
      agent: isSecure ? secure : plain,
      // The agent of this host needs no authority.
      ...(isSecure && new URL(base).hostname !== 'localhost' && { secureContext: trustedAuthorities() }),
      ...(signal === undefined ? {} : { signal }),
    };
    return (isSecure ? requestHttps : requestHttp)(base + path, options);
  };

  const verify = async (socket: Socket, base: string): Promise<void> => {
    if (!(socket instanceof TLSSocket)) return;
    const shown = {
      base,
      fingerprint: socket.getPeerCertificate().fingerprint256,
      fault: socket.authorized ? undefined : String(socket.authorizationError),
    };
    const verdict = await trust(shown);
    if (verdict !== 'trusted') throw new Distrust(shown, verdict);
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
        waitFor(connectTimeoutMs);
        sent.once('socket', (socket) => {
          const connected = () => {
            late = 'HEADERS_TIMEOUT';
            waitFor(outgoing.headersTimeoutMs);
            // Node writes nothing, not even the headers, before `end`.
            verify(socket, outgoing.base)
              .then(() => sent.end(outgoing.body))
              .catch((error: Error) => sent.destroy(error));
          };
          const ready = socket instanceof TLSSocket ? 'secureConnect' : 'connect';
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
      }),
    close() {
      plain.destroy();
      secure.destroy();
    },
  };
}
