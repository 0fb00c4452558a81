/**
 * Measurements of this host's traffic. They are no events: they live in a file of their own, and never reach the log or a peer.
 * `counts/` collects the bytes from the engines and the kernel.
 */

export type Side = 'entry' | 'exit';

/** Bytes as this host sees them: sent to the other peer, and received from it. */
export interface Bytes {
  readonly sent: number;
  readonly received: number;
}

/** The payload of a service: the bytes of its TCP streams, or the IP packets of its other protocols. */
export interface ServiceBytes extends Bytes {
  readonly serviceId: string;
  readonly side: Side;
  /** The other end: the peer that really carried the bytes, also during a failover. */
  readonly peerId: string;
  readonly protocol: 'tcp' | 'other';
}

/** The payload of one client of a service, all protocols together. The figures are lower bounds, and exact for a large client. */
export interface ClientBytes extends Bytes {
  readonly serviceId: string;
  readonly side: Side;
  /** Without a port. */
  readonly address: string;
}

/** All IP packets between the agents, with headers, padding, parity, retransmissions, probes and gossip. */
export interface LineBytes extends Bytes {
  readonly peerId: string;
}

/** The growth since the last reading. A row without growth is left out. */
export interface Counted {
  readonly services: readonly ServiceBytes[];
  /** The largest clients. Their number is bounded, however many addresses send. */
  readonly clients: readonly ClientBytes[];
  /** Null while the kernel does not count them. */
  readonly lines: readonly LineBytes[] | null;
}

export interface Counts {
  /** Gives each byte once, so only one caller may use it. */
  take(): Promise<Counted>;
}
