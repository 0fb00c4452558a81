/** The relay's limits and timeouts, with their defaults. Times are milliseconds. */
import { totalmem } from 'node:os';

const poolFor = (mostFlows: number) => ({
  /** Idle links kept ready while the peer has services. */
  warm: 8,
  /** The same once the peer has had no flow for `idleAfter`. The first flow fills the pool again. */
  idleWarm: 2,
  /** Above a minute, so that a monitor with that period causes no dials. */
  idleAfter: 65_000,
  /** Links to one peer, leased and idle. A flow is a link: fewer would make flows wait that may be had. */
  most: mostFlows,
  /** Time without a new link after which a waiting flow is reset. */
  waitTimeout: 5_000,
  /** Time after which an idle link beyond `warm` is closed. */
  idleTimeout: 60_000,
  /** Time between PINGs to a peer, on its idle links in turn. A link without an answer in this time is closed. */
  pingEvery: 15_000,
});

const LINK = {
  /** Time from the TCP connection to the peer's CONFIRM. */
  handshakeTimeout: 5_000,
  /** Frames after which a direction gets a new key. */
  rekeyFrames: 2 ** 20,
  /** Time after which it does, at the next frame. */
  rekeyAfter: 3_600_000,
  /** Time without a due acknowledgement before a link counts as dead. A zero window alone never ends a link. */
  userTimeout: 30_000,
};

/** The shares of this much memory that the relay may fill, bytes. */
export const budgetsFor = (memory: number) => ({
  /**
   * Data that may wait in the sockets of links and flows, for a slow line or a slow reader, before all get their smallest buffers.
   * It is half of what TCP may have there before the kernel holds it back.
   */
  socketBudget: Math.floor(memory / 32),
  /** Data that all flows together retain until the peer acknowledges it. */
  resumeBudget: Math.min(Math.floor(memory / 16), 2 ** 30),
});

/** The links to a peer need a port each, and Linux has 28,232 ephemeral ones by default. */
const PORTS = 28_000;

/** The limits on a host whose operator has set none. The relay also observes the limit of open files. */
export function spillingLimits(memory: number) {
  // A busy flow has about 64 KiB in its two sockets.
  const mostFlows = Math.min(Math.max(Math.floor(memory / 2 ** 16), 8_192), 2 * PORTS);
  const ofOne = Math.min(Math.ceil(mostFlows * 0.75), PORTS);
  return { mostFlows, mostServiceFlows: ofOne, mostPeerFlows: ofOne, refuses: false };
}

const limitsFor = (mostFlows: number) => ({
  ...budgetsFor(totalmem()),
  /** Flows at once, entry and exit together; each takes two descriptors. */
  mostFlows,
  /** Flows of one service at once, so that none takes all. */
  mostServiceFlows: Math.ceil(mostFlows * 0.75),
  /** Flows that one peer may have at this exit. */
  mostPeerFlows: Math.ceil(mostFlows * 0.75),
  /** Flows beyond these limits are refused. Otherwise the tunnel carries the new ones from half of a limit on. */
  refuses: true,
  /** Time after which a flow that nothing moves on is reset. 0: never. */
  flowIdleTimeout: 0,
  /** Time after which a client or server that answers nothing, not even probes, is reset. 0: no probes. */
  keepalive: 90_000,
  /** Time that a flow waits for another link after it has lost its own. 0: it is reset. */
  resumeTimeout: 300_000,
  /** Accepted carriers that have not proved themselves yet. */
  mostHandshakes: 512,
  /** Of them those from one address: a busy acceptor has yet to read the proof of many that a dialer is through with. */
  mostSourceHandshakes: 256,
  /** Silence after which an accepted idle link is closed. Dialers ping at two thirds of it. */
  silenceTimeout: 60_000,
});

export interface RelayOptions extends Partial<ReturnType<typeof limitsFor>> {
  /** Port of the transparent listeners, as the firewall names it. Default: the neighbour of `carrierPort`, 61001 of 61000. */
  readonly listenPort?: number;
  /** TPROXY_PORT: where peers' carriers arrive. */
  readonly carrierPort: number;
  /** Threads that carry flows. Every limit here holds for all of them together. Default 1. */
  readonly threads?: number;
  readonly pool?: Partial<ReturnType<typeof poolFor>>;
  readonly link?: Partial<typeof LINK>;
}

/**
 * One thread for every four CPUs: the kernel's packet processing, the tunnel and the host's own work need the others. A thread carries
 * about 10 Gbit/s, so 16 exceed a link of 100 Gbit/s.
 */
export const threadsFor = (cpus: number): number => Math.min(16, Math.max(1, Math.floor(cpus / 4)));

export type RelayLimits = ReturnType<typeof completeOptions>;

export function completeOptions({ pool, link, mostFlows = 8_192, ...given }: RelayOptions) {
  const defaults = { listenPort: given.carrierPort ^ 1, threads: 1, ...limitsFor(mostFlows) };
  return { ...defaults, ...poolFor(mostFlows), ...LINK, ...given, ...pool, ...link };
}
