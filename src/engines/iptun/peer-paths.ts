/** The paths to one peer as the engine keeps them: their endpoints, sizes and steering. */
import { isIP } from 'node:net';
import type { EnginePath, PathReport, Phase } from '../contract.ts';
import type { TunnelPeer, TunnelPeerStats } from './contract.ts';
import { LinkFallback, type LinkOrigin } from './link-fallback.ts';
import { PathSize } from './path-size.ts';
import type { SnapshotEndpoint, SnapshotPaths } from './snapshot.ts';
import { type Probe, type SteeredPeer, Steering } from './steering.ts';
import { LINK, NO_TOTALS, type PathTotals, type PeerTotals, packetsOf } from './totals.ts';

/** How often the kernel is asked for a path's MTU, ms. */
const MTU_CHECK_MS = 5_000;

type Address = NonNullable<SnapshotEndpoint['to']>;

interface PathState {
  readonly number: number;
  /** Undefined for path 0, which has the socket's mark. */
  config: EnginePath | undefined;
  endpoint: SnapshotEndpoint;
  readonly size: PathSize;
  readonly fallback: LinkFallback;
  checkedAt: number;
  totals: PathTotals;
}

export interface Steered {
  /** The threads first need a new snapshot. */
  readonly changed: boolean;
  readonly probes: readonly Probe[];
  readonly links: readonly { readonly path: number; readonly order: 'dial' | 'close' }[];
}

const AT_REST: Steered = { changed: false, probes: [], links: [] };
const addressOf = (path: PathState): Address | undefined => path.totals.endpoint ?? path.endpoint.to;
const waits = (path: PathState): boolean => (path.config ? path.config.ip : path.endpoint.to) === undefined;

export class PeerPaths {
  /** Grows whenever `snapshot` changes. */
  version = 0;
  readonly #mtuOf: (to: Address, mark: number | undefined) => number | undefined;
  /** All that the peer has had, since the threads keep their counts too. */
  readonly #all = new Map<number, PathState>();
  readonly #zero = this.#stateOf(0);
  #further: readonly PathState[] = [];
  #steering = new Steering();
  /** The steering as it was last published. */
  #shown: SnapshotPaths | undefined;
  #restsUntil = Number.NEGATIVE_INFINITY;

  constructor(mtuOf: (to: Address, mark: number | undefined) => number | undefined) {
    this.#mtuOf = mtuOf;
  }

  /** Of the peer as a whole. */
  get phase(): Phase {
    return this.#steering.phase;
  }

  /** `steer` does nothing before this time, unless a count changes. */
  get restsUntil(): number {
    return this.#restsUntil;
  }

  /** The path of the calls, which is the best one, passes only small packets. */
  get isTooNarrow(): boolean {
    return this.#calls.size.passes === 'small';
  }

  /** Of the path of the calls, ms. */
  get roundTrip(): number | undefined {
    return this.#steering.judgeOf(this.#steering.calls)?.roundTrip;
  }

  get quality(): TunnelPeerStats['quality'] {
    const judge = this.#steering.judgeOf(this.#steering.calls);
    return judge?.delay === undefined ? undefined : { rttMs: judge.delay, loss: judge.recentLoss };
  }

  /** The calls take a TCP link in place of UDP. */
  get isOverLink(): boolean {
    return this.#calls.totals.link === LINK.open;
  }

  /** Path 0 is only the last resort beside other paths, and gets no link then. */
  get #linkable(): readonly PathState[] {
    return this.#further.length > 0 ? this.#further : [this.#zero];
  }

  get #calls(): PathState {
    return this.#further.find(({ number }) => number === this.#steering.calls) ?? this.#zero;
  }

  #stateOf(number: number): PathState {
    const state = this.#all.get(number) ?? {
      number,
      config: undefined,
      endpoint: { to: undefined, token: 0 },
      size: new PathSize(),
      fallback: new LinkFallback(),
      checkedAt: Number.NEGATIVE_INFINITY,
      totals: NO_TOTALS,
    };
    this.#all.set(number, state);
    return state;
  }

  configure({ endpoint, paths }: Pick<TunnelPeer, 'endpoint' | 'paths'>): void {
    this.version += 1;
    const hadSeveral = this.#further.length > 0;
    const aim = (path: PathState, host = '', anew = false): void => {
      const { to, token } = path.endpoint;
      const wanted = endpoint && isIP(host) !== 0 ? { address: host, port: endpoint.port } : to;
      if (!anew && wanted?.address === to?.address && wanted?.port === to?.port) return;
      path.endpoint = { to: wanted, token: token + 1 };
      path.checkedAt = Number.NEGATIVE_INFINITY;
      this.#steering.greet(path.number);
    };
    this.#further = (paths ?? [])
      .filter(({ number }) => number !== 0)
      .map((config) => {
        const path = this.#stateOf(config.number);
        aim(path, config.ip, path.config?.mark !== config.mark);
        path.config = config;
        return path;
      });
    // Path 0 has not followed the peer meanwhile.
    if (this.#further.length === 0) aim(this.#zero, endpoint?.host, hadSeveral);
    this.#restsUntil = Number.NEGATIVE_INFINITY;
  }

  /** No service needs the peer any more. Nobody judges its paths then, so their verdicts must not return with it. */
  clear(): void {
    this.#steering = new Steering();
    this.configure({ endpoint: undefined });
    this.#zero.endpoint = { ...this.#zero.endpoint, to: undefined };
  }

  /** Makes an echo due on the path of the calls. */
  greet(): void {
    this.#restsUntil = Number.NEGATIVE_INFINITY;
    this.#steering.greet(this.#steering.calls);
  }

  noteTraffic(): void {
    this.#restsUntil = Number.NEGATIVE_INFINITY;
    this.#steering.noteTraffic();
  }

  /** The peer should learn on every path that this host has a new session, and from where it speaks. */
  renew(): void {
    this.#restsUntil = Number.NEGATIVE_INFINITY;
    this.#steering.renew();
  }

  /** Whether the path takes a link that the relay has made. */
  takesLink(now: number, number: number, origin: LinkOrigin): boolean {
    const path = this.#linkable.find((one) => one.number === number);
    if (!path?.fallback.takes(now, origin, path.totals)) return false;
    this.#restsUntil = Number.NEGATIVE_INFINITY;
    return true;
  }

  count(paths: readonly PathTotals[]): void {
    const hasNoChoice = this.#further.length === 0 && this.phase === 'up';
    for (const totals of paths) {
      const path = this.#stateOf(totals.number);
      if (totals === path.totals) continue;
      // A hub has many busy peers. Their packets alone need no look at once.
      const isRoutine =
        hasNoChoice && totals.echoes === path.totals.echoes && packetsOf(totals) !== packetsOf(path.totals);
      const isSwitched = (totals.link === LINK.open) !== (path.totals.link === LINK.open);
      if (!isRoutine || isSwitched || this.#steering.isIdle) this.#restsUntil = Number.NEGATIVE_INFINITY;
      if (isSwitched) {
        if (totals.link === LINK.open) this.#steering.judgeOf(path.number)?.retry();
        this.#steering.greet(path.number);
        path.size.doubt();
      }
      if (totals.endpoint?.address !== path.totals.endpoint?.address)
        path.checkedAt = Number.NEGATIVE_INFINITY;
      path.totals = totals;
    }
  }

  /** Call it ten times a second, except while it rests. */
  steer(now: number, peer: SteeredPeer): Steered {
    if (now < this.#restsUntil) return AT_REST;
    const paths = [...this.#further, this.#zero].map((path) => {
      this.#route(path, now);
      return {
        number: path.number,
        standby: path.config?.standby === true,
        sharers: path.config?.sharers ?? 1,
        waits: waits(path),
        hasEndpoint: addressOf(path) !== undefined,
        totals: path.totals,
        size: path.size,
      };
    });
    const probes = this.#steering.update(now, paths, peer, this.largest);
    this.#restsUntil = this.#steering.restsUntil;
    const [before, after] = [this.#shown, this.snapshot()];
    this.#shown = after;
    const changed =
      before?.calls !== after.calls ||
      after.further.some(({ takesBulk, bytesPerSecond }, at) => {
        const shown = before.further[at];
        return shown?.takesBulk !== takesBulk || shown.bytesPerSecond !== bytesPerSecond;
      });
    if (changed) this.version += 1;
    const links: Steered['links'][number][] = [];
    for (const path of peer.takesLinks ? this.#all.values() : []) {
      const { order, trials = [] } = this.#stepLink(now, path);
      if (order !== undefined) links.push({ path: path.number, order });
      probes.push(...trials.map((trial) => ({ ...trial, path: path.number })));
    }
    return { changed, probes, links };
  }

  /** UDP on an active path is better than a link, and any active path is better than a standby. */
  #stepLink(now: number, path: PathState) {
    const isStandby = (one: PathState): boolean => one.config?.standby === true;
    const isBetter = (one: PathState): boolean =>
      one !== path &&
      this.#steering.judgeOf(one.number)?.works === true &&
      (isStandby(one) === isStandby(path) ? one.totals.link === LINK.closed : isStandby(path));
    const { fallback, totals, number } = path;
    const isInUse = totals.link !== LINK.closed && this.#steering.of(number).carries;
    const isSpare = !this.#linkable.includes(path) || (!isInUse && this.#linkable.some(isBetter));
    const judge = this.#steering.judgeOf(number) ?? { dead: false, failing: 0, overdue: 0 };
    return fallback.step(now, { judge, totals, waits: waits(path), isSpare });
  }

  /** The longest datagram that passes on all paths that carry. */
  get largest(): number {
    let { largest } = this.#calls.size;
    for (const { number, size } of this.#further)
      if (this.#steering.of(number).carries) largest = Math.min(largest, size.largest);
    return largest;
  }

  #route(path: PathState, now: number): void {
    const to = addressOf(path);
    if (to === undefined || now - path.checkedAt < MTU_CHECK_MS) return;
    path.checkedAt = now;
    const mtu = this.#mtuOf(to, path.config?.mark);
    if (mtu !== undefined) path.size.routed(to.address, mtu);
  }

  snapshot(): SnapshotPaths {
    return {
      endpoint: this.#zero.endpoint,
      calls: this.#calls.number,
      further: this.#further.map(({ number, config, endpoint }) => {
        const { carries, bytesPerSecond } = this.#steering.of(number);
        const { mark = 0, standby = false } = config ?? {};
        return { number, takesBulk: carries, standby, mark, bytesPerSecond, endpoint };
      }),
    };
  }

  /** Where the calls go. `totals` may be newer than those of the last `count`. */
  endpoint(totals: PeerTotals | undefined): Address | undefined {
    const calls = this.#calls;
    return totals?.paths.find(({ number }) => number === calls.number)?.endpoint ?? calls.endpoint.to;
  }

  reports(peerId: string, now: number): PathReport[] | undefined {
    const steering = this.#steering;
    if (this.#further.length === 0) return undefined;
    const falls = this.#calls === this.#zero && addressOf(this.#zero) !== undefined;
    return [...this.#further, ...(falls ? [this.#zero] : [])].map(({ number, totals, size }) => {
      return {
        peerId,
        number,
        transport: 'tunnel',
        ...steering.verdict(number, now),
        ...(size.narrowedTo !== undefined && { narrowedTo: size.narrowedTo }),
        ...(totals.link === LINK.open && { isOverLink: true }),
        sentBytes: totals.sentWireBytes,
        receivedBytes: totals.receivedWireBytes,
        ...(totals.receivedDatagrams > 0 && totals.endpoint && { remoteIp: totals.endpoint.address }),
      };
    });
  }
}
