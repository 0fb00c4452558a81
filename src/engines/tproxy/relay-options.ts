/** The relay's limits and timeouts, with their defaults. */
import { totalmem } from 'node:os';

interface PoolOptions {
  /** Idle links kept ready while the peer has services. */
  readonly warm: number;
  /** Links to one peer, leased and idle. Default as many as flows. */
  readonly most: number;
  /** Milliseconds without a new link after which a waiting flow is reset. */
  readonly waitTimeout: number;
  /** Milliseconds after which an idle link beyond `warm` is closed. */
  readonly idleTimeout: number;
  /** Milliseconds between PINGs to a peer, on its idle links in turn. A link without an answer in this time is closed. */
  readonly pingEvery: number;
}

interface LinkOptions {
  /** Milliseconds from the TCP connection to the peer's CONFIRM. */
  readonly handshakeTimeout: number;
  /** Frames after which a direction gets a new key. */
  readonly rekeyFrames: number;
  /** Milliseconds after which it does, at the next frame. */
  readonly rekeyAfter: number;
  /** Milliseconds without a due acknowledgement before a link counts as dead. A zero window alone never ends a link. */
  readonly userTimeout: number;
}

export interface RelayOptions {
  /** Port of the transparent listeners, as the firewall names it. Default: the neighbour of `carrierPort`, 61001 of 61000. */
  readonly listenPort?: number;
  /** TPROXY_PORT: where peers' carriers arrive. */
  readonly carrierPort: number;
  /** Threads that carry flows. Every limit here holds for all of them together. Default 1. */
  readonly threads?: number;
  readonly pool?: Partial<PoolOptions>;
  readonly link?: Partial<LinkOptions>;
  /** Flows at once, entry and exit together; each takes two descriptors. Default 8,192. */
  readonly mostFlows?: number;
  /** Flows of one service at once. Default three quarters of `mostFlows`, so that none takes all. */
  readonly mostServiceFlows?: number;
  /** Flows that one peer may have at this exit. Default three quarters of `mostFlows`. */
  readonly mostPeerFlows?: number;
  /**
   * Bytes that may wait in the links' receive buffers for clients and servers that read slowly, before further links have smaller
   * ones. Default a 32nd of the host's memory: half of what TCP may have there before the kernel holds it back.
   */
  readonly unread?: number;
  /** Milliseconds after which a flow that nothing moves on is reset. Default 0: never. */
  readonly flowIdleTimeout?: number;
  /** Milliseconds after which a client or server that answers nothing, not even probes, is reset. Default 90,000; 0: no probes. */
  readonly keepalive?: number;
  /** Milliseconds that a flow waits for another link after it has lost its own. Default 300,000; 0: it is reset. */
  readonly resumeTimeout?: number;
  /** Bytes that all flows together retain until the peer acknowledges them. Default a 16th of the host's memory, at most 1 GiB. */
  readonly resumeBudget?: number;
  /** Accepted carriers that have not proved themselves yet. Default 512. */
  readonly mostHandshakes?: number;
  /** Of them those from one address. Default 256: a busy acceptor has yet to read the proof of many that a dialer is through with. */
  readonly mostSourceHandshakes?: number;
  /** Milliseconds of silence after which an accepted idle link is closed. Dialers ping at two thirds of it. Default 60,000. */
  readonly silenceTimeout?: number;
}

const POOL: PoolOptions = {
  warm: 8,
  most: 8_192,
  waitTimeout: 5_000,
  idleTimeout: 60_000,
  pingEvery: 15_000,
};
const LINK: LinkOptions = {
  handshakeTimeout: 5_000,
  rekeyFrames: 2 ** 20,
  rekeyAfter: 3_600_000,
  userTimeout: 30_000,
};

/**
 * One thread for every four CPUs: the kernel's packet processing, the tunnel and the host's own work need the others. A thread carries
 * about 10 Gbit/s, so 16 exceed a link of 100 Gbit/s.
 */
export const threadsFor = (cpus: number): number => Math.min(16, Math.max(1, Math.floor(cpus / 4)));

type CompleteRelayOptions = Required<RelayOptions> & {
  readonly pool: PoolOptions;
  readonly link: LinkOptions;
};

/** The shares of this much memory that the relay may fill, bytes. */
export const budgetsFor = (memory: number): Required<Pick<RelayOptions, 'unread' | 'resumeBudget'>> => ({
  unread: Math.floor(memory / 32),
  resumeBudget: Math.min(Math.floor(memory / 16), 2 ** 30),
});

export function completeOptions(options: RelayOptions): CompleteRelayOptions {
  const mostFlows = options.mostFlows ?? 8_192;
  const budgets = budgetsFor(totalmem());
  const most = Math.ceil(mostFlows * 0.75);
  return {
    listenPort: options.listenPort ?? options.carrierPort ^ 1,
    carrierPort: options.carrierPort,
    threads: options.threads ?? 1,
    // A flow is a link: fewer would make flows wait that may be had.
    pool: { ...POOL, most: mostFlows, ...options.pool },
    link: { ...LINK, ...options.link },
    mostFlows,
    mostServiceFlows: options.mostServiceFlows ?? most,
    mostPeerFlows: options.mostPeerFlows ?? most,
    unread: Math.min(options.unread ?? budgets.unread, 2 ** 32 - 1),
    flowIdleTimeout: options.flowIdleTimeout ?? 0,
    keepalive: options.keepalive ?? 90_000,
    resumeTimeout: options.resumeTimeout ?? 300_000,
    resumeBudget: options.resumeBudget ?? budgets.resumeBudget,
    mostHandshakes: options.mostHandshakes ?? 512,
    mostSourceHandshakes: options.mostSourceHandshakes ?? 256,
    silenceTimeout: options.silenceTimeout ?? 60_000,
  };
}
