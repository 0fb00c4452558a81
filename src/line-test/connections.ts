/** The entry's connections to the exit, on either way, and the words for their failures. */
import type { Socket } from 'node:net';
import { PATIENCE_MS, type Way } from '../../events/line-test.ts';
import { dialMarked } from '../kernel/marked-connector.ts';
import { descriptorOf } from '../native/acknowledged-bytes.ts';
import { type Channel, createChannel, timedOut } from './channel.ts';
import type { LineTestOrder } from './contract.ts';
import { type Host, socketOf } from './host.ts';
import { type Hello, receive, Welcome } from './messages.ts';
import { greetExit, Stranger } from './plain.ts';
import { type Congestion, tune } from './socket-options.ts';

/** A failure whose message is for the operator. */
export class Fault extends Error {}
export class ExitBusy extends Fault {}

export interface Connection {
  readonly channel: Channel;
  /** Of the end that sends the bulk data; null through Arctic. */
  readonly congestion: Congestion | null;
}

export interface Connections {
  /** Takes at most PATIENCE_MS. The caller sets the channel's next limit. */
  open(way: Way, job: Hello['job']): Promise<Connection>;
  /** Why a connection of this way has failed. */
  explain(way: Way, error: unknown): string;
  /** Closes all, also those that are still being opened. */
  close(): void;
}

/** Of one address. Leaves time for a second one. */
const DIAL_MS = 5_000;

const CAUSES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the host',
  ENOTFOUND: 'the name does not resolve',
  EAI_AGAIN: 'the name server does not respond',
  ETIMEDOUT: 'no response in time',
  UND_ERR_CONNECT_TIMEOUT: 'no response in time',
  ECONNRESET: 'the connection was closed',
  EPIPE: 'the connection was closed',
  ERR_STREAM_PREMATURE_CLOSE: 'the connection was closed',
};

function causeOf(error: unknown): string {
  if (error instanceof Stranger) return 'a different agent or a proxy responds at that address';
  if (error instanceof SyntaxError) return 'the response is malformed';
  const { code = '', message = '' } = error as NodeJS.ErrnoException;
  return CAUSES[code] ?? message.slice(0, 200);
}

export function createConnections(host: Host, order: LineTestOrder): Connections {
  const { addon, clock, random, keys, engine } = host;
  const { serviceId, exit, bounds } = order;
  const test = Buffer.from(random.bytes(16)).toString('hex');
  const closers = new Set<() => void>();
  let closed = false;
  /** The one that has answered comes first. */
  let endpoints = exit.endpoints;

  async function dialApi(prepare: (fd: number) => void, own: (socket: Socket) => Channel): Promise<Channel> {
    const { ownMark: mark, byUplink, resolver } = host;
    const options = { addon, mark, byUplink, resolver, timeoutMs: DIAL_MS, prepare };
    const open = async (endpoint: string): Promise<Socket> => {
      if (!order.held || host.takeHeld === undefined) return dialMarked(options, new URL(endpoint));
      const socket = await host.takeHeld(exit.id);
      prepare(descriptorOf(socket));
      return socket;
    };
    let first: unknown;
    for (const endpoint of endpoints) {
      try {
        const channel = own(await open(endpoint));
        const session = keys.current(exit.id);
        if (session === undefined)
          throw new Fault(`${exit.name} has not completed a handshake with the entry`);
        await greetExit(channel, session, random);
        endpoints = [endpoint];
        return channel;
      } catch (error) {
        first ??= error;
        if (closed || order.held) break;
      }
    }
    throw first;
  }

  function enterRelay(): Socket {
    const fault = order.relayFault();
    if (fault !== undefined) throw new Fault(fault);
    const flow = engine.openTestFlow(serviceId);
    if (flow === undefined) throw new Fault('the service is not applied at its entry');
    if (flow.peerId === exit.id) return socketOf(flow.fd);
    addon.close(flow.fd);
    throw new Fault('the service has switched to another exit');
  }

  async function connect(way: Way, job: Hello['job'], own: (socket: Socket) => Channel): Promise<Connection> {
    let congestion: Congestion | null = null;
    const prepare = (fd: number): void => {
      congestion = tune(addon, fd, job);
    };
    const channel = way === 'arctic' ? own(enterRelay()) : await dialApi(prepare, own);
    channel.send({ test, service: serviceId, job, ...bounds } satisfies Hello);
    const welcome = await receive(channel, Welcome);
    if ('congestion' in welcome)
      return { channel, congestion: job === 'download' ? welcome.congestion : congestion };
    if (welcome.refused === 'busy') throw new ExitBusy(`${exit.name} is busy with another path test`);
    throw new Fault(
      `${exit.name} ${welcome.refused === 'service' ? 'does not run the service' : 'has ended the test'}`,
    );
  }

  return {
    open: (way, job) =>
      new Promise((resolve, reject) => {
        let channel: Channel | undefined;
        let failed = false;
        const fail = (error: unknown): void => {
          failed = true;
          cancel();
          channel?.close();
          reject(error);
        };
        const cancel = clock.after(PATIENCE_MS, () => fail(timedOut()));
        const close = () => fail(new Fault('the test was stopped'));
        if (closed) return close();
        closers.add(close);
        connect(way, job, (socket) => {
          channel?.close();
          channel = createChannel(socket, clock);
          if (failed) channel.close();
          return channel;
        }).then((connection) => {
          cancel();
          resolve(connection);
        }, fail);
      }),
    explain(way, error) {
      if (error instanceof Fault) return error.message;
      if (way === 'ordinary' && order.held)
        return `the connection that ${exit.name} holds: ${causeOf(error)}`;
      if (way === 'ordinary') return `the API port of ${exit.name} (${endpoints[0]}): ${causeOf(error)}`;
      const port = engine.configured().peers.find(({ peerId }) => peerId === exit.id)?.port;
      return order.relayFault() ?? `the relay's link to port ${port} of ${exit.name}: ${causeOf(error)}`;
    },
    close() {
      closed = true;
      for (const close of closers) close();
    },
  };
}
