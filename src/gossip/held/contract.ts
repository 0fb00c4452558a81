import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { buildConnector } from 'undici';
import type { PeerId } from '../../vocabulary/brand.ts';

/** `used`: the peer took the spare. `lost`: it broke while it waited. `failed`: the peer never accepted it. */
export type SpareEnd = 'used' | 'lost' | 'failed';

/** The sockets, as the machine sees them. */
export interface HeldSockets {
  /** Leaves one spare connection with the peer. `ended` is called once, later, unless the result has closed the spare. */
  park(peer: PeerId, endpoint: string, generation: string, ended: (how: SpareEnd) => void): () => void;
  /** The generation of the spares that the peer keeps here; undefined: it keeps none. */
  generationOf(peer: PeerId): string | undefined;
  /** Closes every connection of a former member. */
  drop(peer: PeerId): void;
}

/** The sockets, as the agent wires them. */
export interface HeldConnections {
  /** The target of the CONNECT requests that `onConnect` takes. */
  readonly target: string;
  /** `proved` runs once the request has turned out to be a member's. */
  onConnect(request: IncomingMessage, socket: Socket, head: Buffer, proved?: () => void): void;
  /** Names the server that answers on the connections that members take. */
  serveWith(serve: (socket: Socket) => void): void;
  /** Whether the server got this TCP or TLS socket from here. Its remote address then says nothing about the sender. */
  isServed(socket: Socket): boolean;
  /** Adds the endpoints of endpoint.ts to a connector. */
  connector(direct: buildConnector.connector): buildConnector.connector;
  /** A connection to the peer's API port, without TLS, out of the spares that the peer keeps here. */
  take(peer: PeerId): Promise<Socket>;
}
