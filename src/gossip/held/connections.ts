/**
 * Connections to the API of a peer that this host cannot dial. A CONNECT request, sealed under the pair's session, takes a
 * connection out of the API's server. `park` leaves it there as a spare; `splice` joins it with a connection to a third member.
 * HTTP and TLS then run over it from end to end, as over a direct dial.
 */
import type { Socket } from 'node:net';
import type { Views } from '../../../projections/views.ts';
import { tcpSocketOf } from '../../identity/tcp-socket.ts';
import type { Delivery } from '../../kernel/contract.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { authorityOf, schemeOf } from '../../vocabulary/net/endpoint.ts';
import { createChannel, type Opened } from '../machine/channel.ts';
import type { Transport } from '../machine/core.ts';
import type { Machine } from '../machine/machine.ts';
import type { Reply, Request } from '../messages.ts';
import { HANDSHAKE_TIMEOUT, MOST_HELD, spareKeepAlive, TAKE_LIMIT } from '../parameters.ts';
import type { HeldConnections, HeldSockets } from './contract.ts';
import { parseHeldHost } from './endpoint.ts';
import {
  answerConnect,
  awaitWake,
  HELD_TARGET,
  noWay,
  refuseConnect,
  sealedOf,
  secure,
  sendConnect,
  WAKE,
  wasClosed,
} from './sockets.ts';
import { createSpares, type Spares } from './spares.ts';

export type Dial = (target: Pick<URL, 'protocol' | 'hostname' | 'port'>) => Promise<Socket>;

export interface HeldDeps {
  readonly clock: Clock;
  readonly views: Views;
  readonly localPeer: PeerId;
  readonly dial: Dial;
  /** Gets the result of a request on a dialed connection. True: another uplink is worth a try at once. */
  readonly judge?: ((socket: Socket, delivery: Delivery) => boolean) | undefined;
  readonly machine: () => Pick<Machine, 'sessions' | 'ways' | 'observed'>;
  /** The peer has left a spare of a new generation. */
  readonly onHeld: (peer: PeerId) => void;
}

type Granted = Extract<Reply, { kind: 'granted' }>;

export function createHeldConnections(
  { heartbeat }: { readonly heartbeat: number },
  deps: HeldDeps,
): HeldConnections & HeldSockets & { close(): void } {
  const { clock, views, localPeer } = deps;
  const sparesOf = new Map<PeerId, Spares>();
  /** Every open socket, by the peer at its other end. */
  const socketsOf = new Map<PeerId, Set<Socket>>();
  const served = new WeakSet<Socket>();
  let server = (socket: Socket): void => void socket.destroy();
  let closed = false;

  const channelOver = (transport: Transport) =>
    createChannel({ clock, transport }, deps.machine().sessions, HELD_TARGET);
  const isMember = (peer: PeerId): boolean => views.peers.get(peer)?.membership === 'member';
  const nameOf = (peer: PeerId): string => views.peers.get(peer)?.name ?? peer;

  function own(peer: PeerId, socket: Socket, keepAliveMs: number): Socket {
    const sockets = socketsOf.get(peer) ?? new Set();
    socketsOf.set(peer, sockets.add(socket));
    socket.on('error', () => {}).once('close', () => sockets.delete(socket));
    return closed ? socket.destroy() : socket.setKeepAlive(true, Math.max(1_000, keepAliveMs));
  }

  /** Closes the socket if the step takes too long or fails. */
  async function within<T>(ms: number, socket: Socket, step: Promise<T>): Promise<T> {
    const cancel = clock.after(ms, () => socket.destroy());
    try {
      return await step;
    } catch (error) {
      socket.destroy();
      throw error;
    } finally {
      cancel();
    }
  }

  /** An API with a certificate takes plain connections too, and the inner connection brings its own TLS. */
  async function dial(peer: PeerId, endpoint: string): Promise<Socket> {
    const { protocol, hostname, port } = new URL(endpoint);
    const target = { protocol: 'http:', hostname, port: port || (protocol === 'https:' ? '443' : '80') };
    return own(peer, await deps.dial(target), spareKeepAlive(heartbeat));
  }

  const take = (peer: PeerId): Promise<Socket> =>
    sparesOf.get(peer)?.take() ?? Promise.reject(noWay('it holds no connection to this host'));

  /** The sealed answer proves that the other end is the peer. */
  function ask(peer: PeerId, socket: Socket, request: Request): Promise<Granted> {
    const answered = new Promise<Granted>((resolve, reject) => {
      const post: Transport['post'] = ({ body }, done) =>
        void sendConnect(socket, body).then(
          (answer) =>
            done({ kind: 'answer', status: answer.statusCode ?? 0, body: sealedOf(answer), endpoint: '' }),
          () => done({ kind: 'fault', fault: 'reset' }),
        );
      channelOver({ post }).call(peer, [HELD_TARGET], request, 0, (result) => {
        if (result.ok || result.fault !== 'no_session') deps.judge?.(socket, result.ok ? 'peer' : 'none');
        if (!result.ok || result.reply.kind !== 'granted')
          reject(noWay(`${nameOf(peer)} did not accept the connection`));
        else if (result.reply.refused === undefined) resolve(result.reply);
        else reject(noWay(`${nameOf(peer)} ${REFUSALS[result.reply.refused]}`));
      });
    });
    return within(HANDSHAKE_TIMEOUT + (request.kind === 'splice' ? TAKE_LIMIT : 0), socket, answered);
  }

  function serve(socket: Socket): void {
    served.add(socket);
    server(socket);
  }

  /** A connection to the peer's API port. `members`: the API must know that its client is a member, and not this host's address. */
  async function connect(peer: PeerId, members: boolean): Promise<Socket> {
    const endpoint = deps.machine().ways.dialed(peer);
    if (endpoint === undefined) return take(peer);
    const socket = await dial(peer, endpoint).catch(() => {
      throw noWay(`${nameOf(peer)} does not respond at ${authorityOf(endpoint)}`);
    });
    if (members) await ask(peer, socket, { kind: 'splice', target: peer });
    return socket;
  }

  async function splice(socket: Socket, opened: Opened, target: PeerId): Promise<void> {
    const far = isMember(target) ? await connect(target, true).catch(() => undefined) : undefined;
    const asker = opened.session;
    // The keys of a session that has ended are erased.
    if (socket.destroyed || deps.machine().sessions.find(asker.id) === undefined) {
      far?.destroy();
      socket.destroy();
      return;
    }
    if (far === undefined) return refuse(socket, opened, 'no_way');
    const { certificate } = deps.machine().observed(target);
    answerConnect(socket, opened.answer({ kind: 'granted', ...(certificate !== null && { certificate }) }));
    for (const [from, to] of [
      [socket, far],
      [far, socket],
    ] as const)
      from.once('close', () => to.destroySoon()).pipe(to);
  }

  function refuse(socket: Socket, opened: Opened, refused: keyof typeof REFUSALS): void {
    answerConnect(socket, opened.answer({ kind: 'granted', refused }));
    socket.destroySoon();
  }

  function keep(peer: PeerId, socket: Socket, generation: string): void {
    const spares = sparesOf.get(peer) ?? createSpares(clock);
    const before = spares.generation();
    sparesOf.set(peer, spares);
    spares.add(socket, generation);
    if (before !== generation) deps.onHeld(peer);
  }

  async function open(peer: PeerId, through: PeerId | undefined): Promise<Socket> {
    const socket = await (through === undefined ? take(peer) : connect(through, false));
    const certificate =
      through === undefined
        ? deps.machine().observed(peer).certificate
        : (await ask(through, socket, { kind: 'splice', target: peer })).certificate;
    if (certificate != null) return within(TAKE_LIMIT, socket, secure(socket, certificate));
    if (schemeOf(views.peers.get(peer)?.endpoints ?? []) === 'http') return socket;
    socket.destroy();
    throw noWay('its endpoint is https, but its agent has no certificate; upgrade that agent');
  }

  function drop(peer: PeerId): void {
    sparesOf.get(peer)?.close();
    sparesOf.delete(peer);
    for (const socket of socketsOf.get(peer) ?? []) socket.destroy();
    socketsOf.delete(peer);
  }

  return {
    target: HELD_TARGET,
    take,
    drop,
    generationOf: (peer) => sparesOf.get(peer)?.generation(),
    serveWith(next) {
      server = next;
    },
    isServed(socket) {
      const under = tcpSocketOf(socket);
      return under === undefined || served.has(under);
    },
    park(peer, endpoint, generation, ended) {
      let spare: Socket | undefined;
      let wanted = true;
      const end: typeof ended = (how) => {
        spare = undefined;
        if (wanted && !closed) ended(how);
      };
      const leave = async (): Promise<void> => {
        const socket = await dial(peer, endpoint);
        if (!wanted) return void socket.destroy();
        spare = socket;
        await ask(peer, socket, { kind: 'park', generation });
        awaitWake(socket, (woken) => {
          if (woken) {
            serve(socket);
            socket.write(WAKE);
          }
          end(woken ? 'used' : 'lost');
        });
      };
      leave().catch(() => end('failed'));
      return () => {
        wanted = false;
        spare?.destroy();
      };
    },
    onConnect(request, socket, head, proved) {
      socket.on('error', () => {});
      const opened = channelOver({ post() {} }).open('POST', HELD_TARGET, sealedOf(request));
      if (closed || opened === 'unknown') return refuseConnect(socket, '401 Unauthorized');
      if (opened === 'refused' || head.length > 0) return refuseConnect(socket, '403 Forbidden');
      const { session, request: order } = opened;
      const peer = session.peerId;
      // A joining peer is no member yet, but only the session of a stranger on probation stays unconfirmed.
      const allowed = order.kind === 'park' || (order.kind === 'splice' && isMember(peer));
      if (!session.confirmed || !allowed) return refuseConnect(socket, '403 Forbidden');
      proved?.();
      if ((socketsOf.get(peer)?.size ?? 0) >= MOST_HELD) return refuse(socket, opened, 'busy');
      // The dialer keeps the NAT mapping alive. This side only has to notice a dialer that is gone.
      own(peer, socket, 6 * spareKeepAlive(heartbeat));
      if (order.kind === 'splice' && order.target !== localPeer)
        return void splice(socket, opened, order.target as PeerId);
      answerConnect(socket, opened.answer({ kind: 'granted' }));
      if (order.kind === 'park') keep(peer, socket, order.generation);
      else serve(socket);
    },
    connector: (direct) => (target, callback) => {
      const held = parseHeldHost(target.hostname);
      if (held === undefined) return direct(target, callback);
      // A host that leaves its standby closes the idle connections on it, and a new splice is idle until TLS starts. No request has left yet.
      open(held.peer, held.through)
        .catch((error: Error) => (wasClosed(error) ? open(held.peer, held.through) : Promise.reject(error)))
        .then(
          (socket) => callback(null, socket),
          (error: Error) => callback(error, null),
        );
    },
    close() {
      closed = true;
      [...socketsOf.keys()].forEach(drop);
    },
  };
}

const REFUSALS = {
  no_way: 'cannot reach it either',
  busy: 'has too many connections from this host',
} as const;
