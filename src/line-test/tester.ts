/** Lets a host take part in one line test at a time, as entry or as exit. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Logger } from 'pino';
import { PATIENCE_MS } from '../../events/line-test.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { type Channel, createChannel } from './channel.ts';
import type { LineTester } from './contract.ts';
import { beginAtEntry } from './entry.ts';
import { createExit } from './exit.ts';
import { type Host, socketOf } from './host.ts';
import { admitEntry, PLAIN_TARGET } from './plain.ts';

/** The relay's flows of one peer that are open at once. A test has two, and those that are still closing. */
const MOST_FLOWS = 8;

export interface Tester extends LineTester {
  /** Listens to the `connect` event of the API's server. `proved` runs once the other end has proved its session. */
  onConnect(request: IncomingMessage, socket: Socket, proved?: () => void): void;
}

export function createLineTester(host: Host, logger: Logger): Tester {
  const { addon, clock, keys, random, engine } = host;
  let running: AbortController | undefined;
  let stopped = false;
  const exit = createExit(host, logger, () => running !== undefined);
  /** With the peer, for the relay's flows. */
  const accepted = new Map<Channel, string | undefined>();
  const stopping = () =>
    new ArcticError('UNAVAILABLE', "the path test ended: the entry's agent is stopping.");

  function accept(socket: Socket, peerId: string | undefined, serve: (channel: Channel) => Promise<void>) {
    const channel = createChannel(socket, clock);
    accepted.set(channel, peerId);
    channel.limit(PATIENCE_MS);
    void serve(channel)
      .catch((err: unknown) => logger.debug({ err }, 'a connection of a path test ended'))
      .finally(() => {
        accepted.delete(channel);
        channel.close();
      });
  }

  engine.onTestFlow(({ fd, peerId }) => {
    const flows = [...accepted.values()].filter((one) => one === peerId).length;
    if (stopped || flows >= MOST_FLOWS) addon.close(fd);
    else accept(socketOf(fd), peerId, (channel) => exit.serve(channel, peerId, 'arctic'));
  });

  return {
    onConnect(request, socket, proved) {
      if (stopped || request.url !== PLAIN_TARGET) return void socket.destroy();
      accept(socket, undefined, async (channel) => {
        const entry = await admitEntry(channel, request, keys, random);
        proved?.();
        return exit.serve(channel, entry, 'ordinary');
      });
    },
    async begin(order) {
      order.signal.throwIfAborted();
      if (stopped) throw stopping();
      if (running !== undefined || exit.isBusy())
        throw new ArcticError('CONFLICT', 'the entry is busy with another path test; try again in a minute.');
      const own = new AbortController();
      running = own;
      const end = (): void => {
        own.abort(order.signal.reason);
        if (running === own) running = undefined;
      };
      order.signal.addEventListener('abort', end);
      try {
        const { measure } = await beginAtEntry(host, { ...order, signal: own.signal });
        return { measure: (report) => measure(report).finally(end) };
      } catch (error) {
        end();
        throw error;
      }
    },
    stop() {
      stopped = true;
      running?.abort(stopping());
      for (const channel of accepted.keys()) channel.close();
    },
  };
}
