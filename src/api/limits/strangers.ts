/**
 * Bounds the CPU time and the memory that connections without a credential take. The budget counts what the sockets have moved, so it
 * covers every route alike: TLS, headers, a body in tiny pieces, a body that is discarded, and an answer that nobody reads.
 */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import { networkOf } from '../../identity/network.ts';
import { tcpSocketOf } from '../../identity/tcp-socket.ts';
import type { Clock } from '../../vocabulary/clock.ts';

/**
 * Milliseconds of CPU, estimated from the worst cases of ops/bench/strangers.ts: a TLS handshake with P-384, and a body in chunks of
 * one byte.
 */
const COST = { connection: 5, request: 1, byte: 0.001 } as const;

const LIMITS = {
  /** Of a core, for one network. */
  share: 0.1,
  /** Milliseconds of CPU at once: the console's files for a dozen browsers, or a hundred handshakes. */
  burstMs: 3_000,
  /** Moved by the open connections of all strangers. The agent holds no more of a connection than has moved on it. */
  openBytes: 64 * 1_048_576,
};
const TICK_MS = 100;
/** Strangers are stalling the event loop if it has had no tick for so long, and they have sent so much meanwhile. */
const STALL = { ms: 500, bytes: 262_144 } as const;
/** The overhead of a TLS 1.3 record, which may hold a single byte. */
const RECORD_BYTES = 22;
/** What a TLS hello or a new secret counts for in a stall. A TLS 1.3 handshake derives five secrets. */
const SECRET_BYTES = COST.connection / 5 / COST.byte;
/** A network that has stopped is served again after this time at the latest. */
const MAX_PENALTY_MS = 30_000;
/** Longer than the pause between two heartbeats, and than that between two dials of a held peer. */
const VOUCHED_MS = 600_000;
const REPORT_EVERY_MS = 60_000;

export interface Strangers {
  /** A member or an operator has proved itself on this connection. Its network has no budget for a while, because a site shares one address. */
  vouch(socket: Pick<Socket, 'remoteAddress'>): void;
}

interface Dependencies {
  readonly clock: Clock;
  readonly warn: (fields: object, text: string) => void;
  /** True for a connection from this host, and for one that a member holds. */
  readonly isExempt: (socket: Socket) => boolean;
}

const networkBehind = (socket: Pick<Socket, 'remoteAddress'>): string =>
  networkOf(socket.remoteAddress ?? 'unknown');

export function limitStrangers(
  server: Server,
  { clock, warn, isExempt }: Dependencies,
  limits = LIMITS,
): Strangers {
  /** Oldest first. */
  const open = new Map<Socket, { readonly network: string; bytes: number }>();
  /** When each network will have earned back what it has spent. */
  const settledAt = new Map<string, number>();
  /** Until when; the earliest first. */
  const vouched = new Map<string, number>();
  const burstSpanMs = limits.burstMs / limits.share;
  let cancelTick: (() => void) | undefined;
  let sinceTick = { from: 0, bytes: 0, hasShed: false };
  let reportedAt = Number.NEGATIVE_INFINITY;

  const isVouched = (network: string): boolean => (vouched.get(network) ?? 0) > clock.monotonic();
  const isSpent = (network: string): boolean =>
    (settledAt.get(network) ?? 0) > clock.monotonic() + burstSpanMs;

  /** Takes a TCP socket, or the TLS socket on top of one. */
  function isStranger(socket: Socket): boolean {
    const one = open.get(tcpSocketOf(socket) ?? socket);
    return one !== undefined && !isVouched(one.network);
  }

  function charge(network: string, costMs: number): void {
    const now = clock.monotonic();
    const at = Math.max(now, settledAt.get(network) ?? 0) + costMs / limits.share;
    settledAt.set(network, Math.min(at, now + burstSpanMs + MAX_PENALTY_MS));
    cancelTick ??= scheduleTick();
  }

  function scheduleTick(): () => void {
    sinceTick = { from: clock.monotonic(), bytes: 0, hasShed: false };
    return clock.after(TICK_MS, tick);
  }

  function meter(socket: Socket): void {
    const one = open.get(socket);
    const bytes = socket.bytesRead + socket.bytesWritten;
    if (one === undefined || !(bytes > one.bytes)) return;
    charge(one.network, (bytes - one.bytes) * COST.byte);
    one.bytes = bytes;
  }

  function refuse(socket: Socket, network: string): void {
    open.delete(socket);
    // Node leaks the descriptor if it resets a socket whose shutdown is pending.
    socket.destroy();
    if (clock.monotonic() - reportedAt < REPORT_EVERY_MS) return;
    reportedAt = clock.monotonic();
    warn({ network }, 'too much traffic without a credential; connections from this network are closed');
  }

  function tick(): void {
    let held = 0;
    for (const [socket, one] of open) {
      if (isVouched(one.network)) open.delete(socket);
      else meter(socket);
      if (open.has(socket)) held += one.bytes;
    }
    for (const [socket, { network, bytes }] of open) {
      if (held <= limits.openBytes && !isSpent(network)) continue;
      refuse(socket, network);
      held -= bytes;
    }
    for (const [network, at] of settledAt) if (at <= clock.monotonic()) settledAt.delete(network);
    cancelTick = open.size + settledAt.size > 0 ? scheduleTick() : undefined;
  }

  /**
   * Node reads up to 2 MiB from every ready socket before it runs a timer, so the tick alone can come far too late. The network that
   * has spent most loses its connections first. If the stall goes on, all do, because any of them may have data waiting.
   */
  function noteWork(sender: Socket, bytes: number): void {
    if (!isStranger(sender)) return;
    sinceTick.bytes += bytes;
    if (sinceTick.bytes < STALL.bytes || clock.monotonic() - sinceTick.from < STALL.ms) return;
    const suspects = [...open].filter(([, { network }]) => !isVouched(network));
    for (const [socket] of suspects) meter(socket);
    const debtOf = (network: string): number => settledAt.get(network) ?? 0;
    const most = Math.max(...suspects.map(([, { network }]) => debtOf(network)));
    for (const [socket, { network }] of suspects)
      if (sinceTick.hasShed || debtOf(network) === most) refuse(socket, network);
    sinceTick = { ...sinceTick, bytes: 0, hasShed: true };
  }

  server.on('connection', (socket: Socket) => {
    const network = networkBehind(socket);
    if (isExempt(socket) || isVouched(network)) return;
    if (isSpent(network)) return refuse(socket, network);
    open.set(socket, { network, bytes: 0 });
    charge(network, COST.connection);
    socket.once('close', () => {
      meter(socket);
      open.delete(socket);
    });
  });
  server.on(server instanceof TlsServer ? 'secureConnection' : 'connection', (socket: Socket) => {
    if (isStranger(socket))
      socket.on('data', ({ length }: Buffer) => noteWork(socket, length + RECORD_BYTES));
  });
  // Handshakes and key updates deliver no data, and Node reports them nowhere else. The secret is not read or kept.
  server.on('keylog', (_secret: unknown, socket: Socket) => noteWork(socket, SECRET_BYTES));
  // From `sharePort`. TLS 1.2 signs before it has any secret.
  server.on('clientHello', (socket: Socket) => noteWork(socket, SECRET_BYTES));
  server.prependListener('request', ({ socket }) => {
    const network = networkBehind(socket);
    if (settledAt.has(network) && !isVouched(network)) charge(network, COST.request);
  });
  server.once('close', () => {
    cancelTick?.();
    open.clear();
  });

  return {
    vouch(socket) {
      const [network, now] = [networkBehind(socket), clock.monotonic()];
      vouched.delete(network);
      vouched.set(network, now + VOUCHED_MS);
      settledAt.delete(network);
      for (const [other, until] of vouched) {
        if (until > now) break;
        vouched.delete(other);
      }
    },
  };
}
