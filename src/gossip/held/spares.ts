/** The spare connections that one peer keeps at this host, and the callers that wait for one. */
import type { Socket } from 'node:net';
import type { Clock } from '../../vocabulary/clock.ts';
import { HANDSHAKE_TIMEOUT, SPARES, TAKE_LIMIT } from '../parameters.ts';
import { awaitWake, noWay, WAKE } from './sockets.ts';

const MOST_WAITING = 64;

export interface Spares {
  /** Undefined while no spare is here or about to be replaced. */
  generation(): string | undefined;
  /** A spare of another generation replaces all earlier ones. */
  add(socket: Socket, generation: string): void;
  /** Resolves once the peer has answered on a spare, so no request is sent into a dead NAT mapping. */
  take(): Promise<Socket>;
  close(): void;
}

interface Waiter {
  readonly give: (socket: Socket) => void;
  readonly refuse: (reason: string) => void;
}

export function createSpares(clock: Pick<Clock, 'after' | 'monotonic'>): Spares {
  /** With the waiter for which the spare is being woken. */
  const spares = new Map<Socket, Waiter | undefined>();
  const waiters = new Set<Waiter>();
  let current: string | undefined;
  let takenAt = Number.NEGATIVE_INFINITY;

  const idle = (): Socket[] => [...spares].flatMap(([socket, waiter]) => (waiter ? [] : [socket]));
  const discard = (socket: Socket): void => {
    spares.delete(socket);
    socket.destroy();
  };

  function match(): void {
    const served = new Set(spares.values());
    const free = idle();
    for (const waiter of waiters) {
      const socket = served.has(waiter) ? undefined : free.pop();
      if (socket === undefined) continue;
      spares.set(socket, waiter);
      takenAt = clock.monotonic();
      socket.setTimeout(HANDSHAKE_TIMEOUT).write(WAKE);
    }
  }

  return {
    generation: () =>
      spares.size > 0 || clock.monotonic() - takenAt < HANDSHAKE_TIMEOUT ? current : undefined,
    add(socket, generation) {
      const surplus = generation === current ? idle().slice(0, 1 - 2 * SPARES) : [...spares.keys()];
      surplus.forEach(discard);
      current = generation;
      spares.set(socket, undefined);
      const silent = () => socket.destroy();
      socket.on('timeout', silent);
      awaitWake(socket, (woken) => {
        const waiter = spares.get(socket);
        spares.delete(socket);
        socket.off('timeout', silent).setTimeout(0);
        if (woken && waiter !== undefined && waiters.has(waiter)) waiter.give(socket);
        else socket.destroy();
        match();
      });
      match();
    },
    take: () =>
      new Promise((resolve, reject) => {
        if (waiters.size >= MOST_WAITING) return reject(noWay('too many requests wait for a connection'));
        const leave = (): void => {
          cancel();
          waiters.delete(waiter);
        };
        const waiter: Waiter = {
          give(socket) {
            leave();
            resolve(socket);
          },
          refuse(reason) {
            leave();
            reject(noWay(reason));
          },
        };
        const cancel = clock.after(TAKE_LIMIT, () => waiter.refuse('connection timeout'));
        waiters.add(waiter);
        match();
      }),
    close() {
      for (const waiter of waiters) waiter.refuse('the connection was closed');
      [...spares.keys()].forEach(discard);
    },
  };
}
