/**
 * Connections of the agent itself (gossip, forwarded requests) with its own SO_MARK: without it a route that covers a peer's
 * address would capture the very messages that keep the peers together.
 */
import { isIP, isIPv6, Socket } from 'node:net';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { type buildConnector, errors } from 'undici';
import type { NativeAddon } from '../native/addon.ts';
import { hostInt } from '../native/byte-order.ts';
import { openDialer } from '../native/transparent.ts';
import type { Resolver } from './contract.ts';

const IPPROTO_TCP = 6;
const TCP_MAXSEG = 2;
/** Fits IPv6's least MTU, in both directions. With longer segments a narrow hop without ICMP passes heartbeats and drops changes. */
const SAFE_MSS = 1220;
/** On a slow line, TCP and TLS each get so many round trips: one, and the repetition of a lost packet. */
const ROUND_TRIPS = 3;

export interface MarkedConnectorOptions {
  readonly addon: NativeAddon;
  readonly mark: number;
  /** In place of `openMarked`. */
  readonly open?: typeof openMarked | undefined;
  /** Opens the connection with the mark of an uplink. Gives undefined if the host's own routing decides. */
  readonly byUplink?:
    | ((
        host: string,
        address: string,
        open: (mark: number, signal: AbortSignal, connected: () => void) => Promise<Socket>,
      ) => Promise<Socket | undefined>)
    | undefined;
  readonly resolver: Pick<Resolver, 'lookup' | 'prefer'>;
  /** Limit of one address's try, ms. */
  readonly timeoutMs: number;
  /**
   * Whether a certificate that no authority of this host vouches for is taken, by its SHA-256 fingerprint. Absent: any is,
   * because what is said proves by itself who says it.
   */
  readonly knows?: (fingerprint: string) => boolean;
  /** Sets the options of a socket before it connects, in place of the safe segment size. */
  readonly prepare?: (fd: number) => void;
}

/** An undici connector. Addresses of a name are tried in the resolver's order. */
export function createMarkedConnector(options: MarkedConnectorOptions): buildConnector.connector {
  return (target, callback) => {
    dialMarked(options, target).then(
      (socket) => callback(null, socket),
      (error: unknown) => callback(error instanceof Error ? error : new Error(String(error)), null),
    );
  };
}

export async function dialMarked(
  usual: MarkedConnectorOptions,
  target: Pick<URL, 'protocol' | 'hostname' | 'port'> & { readonly roundTripMs?: number | undefined },
): Promise<Socket> {
  const options = { ...usual, timeoutMs: Math.max(usual.timeoutMs, ROUND_TRIPS * (target.roundTripMs ?? 0)) };
  const host = target.hostname.replace(/^\[|\]$/g, '');
  const port = Number(target.port) || (target.protocol === 'https:' ? 443 : 80);
  let first: unknown;
  const known = await options.resolver.lookup(host);
  const addresses = new Set(known);
  for (const address of addresses) {
    try {
      const openWith = async (mark: number, signal?: AbortSignal, connected?: () => void) => {
        const socket = await (options.open ?? openMarked)({ ...options, mark }, address, port, signal);
        if (target.protocol !== 'https:') return socket;
        connected?.();
        return secure(options, socket, host);
      };
      const ready = (await options.byUplink?.(host, address, openWith)) ?? (await openWith(options.mark));
      if (first !== undefined) options.resolver.prefer(host, address);
      return ready;
    } catch (error) {
      first ??= error;
      // A lookup in the background may have ended meanwhile.
      if (address === known.at(-1))
        for (const later of await options.resolver.lookup(host)) addresses.add(later);
    }
  }
  throw first ?? new Error(`${host} has no address`);
}

export function openMarked(
  options: MarkedConnectorOptions,
  address: string,
  port: number,
  signal?: AbortSignal,
): Promise<Socket> {
  return settled(
    () => {
      const fd = openDialer(options.addon, {
        sourceAddress: isIPv6(address) ? '::' : '0.0.0.0',
        mark: options.mark,
      });
      if (options.prepare) options.prepare(fd);
      else options.addon.setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, hostInt(SAFE_MSS));
      // `manualStart` keeps Node from reading before the socket is connected.
      const socket = new Socket({ fd, manualStart: true } as ConstructorParameters<typeof Socket>[0]);
      socket.setNoDelay(true);
      signal?.addEventListener('abort', () => socket.destroy(signal.reason));
      return socket.connect({ host: address, port });
    },
    'connect',
    options.timeoutMs,
    `${address}:${port}`,
  );
}

/** Making one costs as much as the rest of a connection's setup. */
let secureContext: SecureContext | undefined;

async function secure({ knows, timeoutMs }: MarkedConnectorOptions, socket: Socket, host: string) {
  const shared = secureContext ?? createSecureContext();
  secureContext = shared;
  const secured = await settled(
    () =>
      connectTls({
        socket,
        secureContext: shared,
        // A name for the server to choose by, and the one its certificate has to hold.
        ...(isIP(host) === 0 ? { servername: host } : { host }),
        rejectUnauthorized: false,
      }),
    'secureConnect',
    timeoutMs,
    host,
  );
  if (
    knows === undefined ||
    secured.authorized ||
    knows(secured.getPeerX509Certificate()?.fingerprint256 ?? '')
  )
    return secured;
  secured.destroy();
  throw Object.assign(
    new Error(
      `the certificate neither belongs to a member nor has a trusted issuer (${secured.authorizationError})`,
    ),
    { code: 'ERR_TLS_CERT_ALTNAME_INVALID' },
  );
}

function settled<S extends Socket>(
  start: () => S,
  event: 'connect' | 'secureConnect',
  timeoutMs: number,
  what: string,
): Promise<S> {
  return new Promise((resolve, reject) => {
    const socket = start();
    // As undici's own connector has it: callers tell by it that nothing was sent yet.
    const timer = setTimeout(
      () => socket.destroy(new errors.ConnectTimeoutError(`no connection to ${what} within ${timeoutMs} ms`)),
      timeoutMs,
    );
    const failed = (error: Error): void => {
      clearTimeout(timer);
      reject(error);
    };
    socket.once('error', failed);
    socket.once(event, () => {
      clearTimeout(timer);
      socket.off('error', failed);
      resolve(socket);
    });
  });
}
