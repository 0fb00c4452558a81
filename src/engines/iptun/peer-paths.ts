/** The paths to one peer as the engine keeps them: their endpoints and sizes, and with several of them their steering. */
import { isIP } from 'node:net';
import type { EnginePath, PathReport } from '../contract.ts';
import type { TunnelPeer } from './contract.ts';
import type { ProbeTarget } from './liveness.ts';
import { PathSize } from './path-size.ts';
import type { SnapshotEndpoint, SnapshotPaths } from './snapshot.ts';
import { type Probe, type SteeredPeer, Steering } from './steering.ts';
import { NO_TOTALS, type PathTotals, type PeerTotals } from './totals.ts';

/** How often the kernel is asked for a path's MTU, ms. */
const MTU_CHECK_MS = 5_000;
/** How often paths at rest are steered, ms. A hub has many. */
const REST_MS = 1_000;

type Address = NonNullable<SnapshotEndpoint['to']>;

interface PathState {
  readonly number: number;
  /** Undefined for path 0, which has the socket's mark. */
  config: EnginePath | undefined;
  endpoint: SnapshotEndpoint;
  readonly size: PathSize;
  checkedAt: number;
  totals: PathTotals;
  /** A peer before 1.7 sends all as path 0. This part of it counts for this path, which was in use; path 0 has the negative sum. */
  credit: Record<(typeof CREDITED)[number], number>;
}

const CREDITED = ['receivedDatagrams', 'receivedWireBytes', 'receivedLoads'] as const;
const addressOf = (path: PathState): Address | undefined => path.totals.endpoint ?? path.endpoint.to;

function credited({ totals, credit }: PathState): PathTotals {
  const sum = { ...totals };
  for (const count of CREDITED) sum[count] += credit[count];
  return sum;
}

export class PeerPaths {
  readonly #mtuOf: (to: Address, mark: number | undefined) => number | undefined;
  /** All that the peer has had, since the threads keep their counts too. */
  readonly #all = new Map<number, PathState>();
  readonly #zero = this.#stateOf(0);
  #further: readonly PathState[] = [];
  #steering: Steering | undefined;
  #numbered = false;
  #probes: Probe[] = [];
  /** The steering as it was last published. */
  #shown: SnapshotPaths | undefined;
  #restsUntil = Number.NEGATIVE_INFINITY;

  constructor(mtuOf: (to: Address, mark: number | undefined) => number | undefined) {
    this.#mtuOf = mtuOf;
  }

  get several(): boolean {
    return this.#steering !== undefined;
  }

  get #calls(): PathState {
    return this.#further.find(({ number }) => number === this.#steering?.calls) ?? this.#zero;
  }

  #stateOf(number: number): PathState {
    const state = this.#all.get(number) ?? {
      number,
      config: undefined,
      endpoint: { to: undefined, token: 0 },
      size: new PathSize(),
      checkedAt: Number.NEGATIVE_INFINITY,
      totals: NO_TOTALS,
      credit: { receivedDatagrams: 0, receivedWireBytes: 0, receivedLoads: 0 },
    };
    this.#all.set(number, state);
    return state;
  }

  /** True when an endpoint has changed. */
  configure({ endpoint, paths }: Pick<TunnelPeer, 'endpoint' | 'paths'>): boolean {
    let changed = false;
    const aim = (path: PathState, host = '', anew = false): void => {
      const { to, token } = path.endpoint;
      const wanted = endpoint && isIP(host) !== 0 ? { address: host, port: endpoint.port } : to;
      if (!anew && wanted?.address === to?.address && wanted?.port === to?.port) return;
      path.endpoint = { to: wanted, token: token + 1 };
      path.checkedAt = Number.NEGATIVE_INFINITY;
      changed = true;
    };
    this.#further = (paths ?? [])
      .filter(({ number }) => number !== 0)
      .map((config) => {
        const path = this.#stateOf(config.number);
        aim(path, config.ip, path.config?.mark !== config.mark);
        path.config = config;
        return path;
      });
    if (this.#further.length > 0) {
      this.#steering ??= new Steering();
    } else {
      // Path 0 has not followed the peer meanwhile.
      aim(this.#zero, endpoint?.host, this.several);
      this.#steering = undefined;
    }
    this.#restsUntil = Number.NEGATIVE_INFINITY;
    if (changed) this.greet();
    return changed;
  }

  /** No service needs the peer any more. */
  clear(): void {
    this.configure({ endpoint: undefined });
    this.#zero.endpoint = { ...this.#zero.endpoint, to: undefined };
  }

  /** Makes an echo due on that path, or on all. */
  greet(number?: number): void {
    this.#restsUntil = Number.NEGATIVE_INFINITY;
    this.#steering?.greet(number);
  }

  count(paths: readonly PathTotals[]): void {
    this.#restsUntil = Number.NEGATIVE_INFINITY;
    const calls = this.#calls;
    for (const totals of paths) {
      const path = this.#stateOf(totals.number);
      if (totals.endpoint?.address !== path.totals.endpoint?.address)
        path.checkedAt = Number.NEGATIVE_INFINITY;
      if (totals.sentPackets !== path.totals.sentPackets) path.size.sent();
      if (path === this.#zero && path !== calls && !this.#numbered)
        for (const count of CREDITED) {
          calls.credit[count] += totals[count] - path.totals[count];
          path.credit[count] -= totals[count] - path.totals[count];
        }
      path.totals = totals;
    }
  }

  /** True when the threads need a new snapshot. Its probes leave with the next `due`. */
  steer(now: number, peer: SteeredPeer): boolean {
    const steering = this.#steering;
    if (steering === undefined || now < this.#restsUntil) return false;
    this.#numbered = peer.numbered;
    const paths = [...this.#further, this.#zero].map((path) => {
      const totals = path.credit.receivedDatagrams > 0 ? credited(path) : path.totals;
      const standby = path.config?.standby === true;
      const waits = path.config !== undefined && path.config.ip === undefined;
      return { number: path.number, standby, waits, hasEndpoint: addressOf(path) !== undefined, totals };
    });
    this.#probes = steering.update(now, paths, peer, this.largest(now));
    // A hop that is too narrow would drop every train.
    for (const { path, size } of this.#probes) if (size > 1_000) this.#stateOf(path).size.sent();
    if (steering.rests(now)) this.#restsUntil = now + REST_MS;
    const [before, after] = [this.#shown, this.snapshot()];
    this.#shown = after;
    return (
      before?.calls !== after.calls ||
      before.numbered !== after.numbered ||
      after.further.some(({ takesBulk, bytesPerSecond }, at) => {
        const shown = before.further[at];
        return shown?.takesBulk !== takesBulk || shown.bytesPerSecond !== bytesPerSecond;
      })
    );
  }

  /** The longest datagram that all paths carry. */
  largest(now: number): number {
    const calls = this.#calls;
    let largest = this.#largestOf(calls, now);
    for (const path of this.#further)
      if (path !== calls && addressOf(path) !== undefined)
        largest = Math.min(largest, this.#largestOf(path, now));
    return largest;
  }

  #largestOf(path: PathState, now: number): number {
    const to = addressOf(path);
    if (to !== undefined && now - path.checkedAt >= MTU_CHECK_MS) {
      path.checkedAt = now;
      const mtu = this.#mtuOf(to, path.config?.mark);
      if (mtu !== undefined) path.size.routed(to.address, mtu);
    }
    return path.size.largest;
  }

  /** The probes to send now. `targets`: the empty ones that the peer's liveness asks for. */
  due(now: number, targets: readonly ProbeTarget[]): Probe[] {
    const calls = this.#calls;
    const probes = this.#probes;
    this.#probes = [];
    if (calls === this.#zero) {
      for (const target of targets)
        probes.push({ path: 0, size: 0, ticket: 0, toConfigured: target === 'configured' });
    } else if (targets.length > 0) {
      // As an echo it also judges its path, so that one dead line cannot take the peer down.
      this.greet(calls.number);
    }
    for (const path of this.#numbered && calls !== this.#zero ? this.#further : [calls])
      for (const probe of path.size.due(now, path.totals.sized))
        probes.push({ ...probe, path: path.number, toConfigured: false });
    // A probe without an address would count as a dropped packet.
    return probes.filter(({ path, toConfigured }) =>
      toConfigured ? this.#stateOf(path).endpoint.to : addressOf(this.#stateOf(path)),
    );
  }

  snapshot(): SnapshotPaths {
    return {
      endpoint: this.#zero.endpoint,
      numbered: this.#numbered,
      calls: this.#calls.number,
      further: this.#further.map(({ number, config, endpoint }) => {
        const { carries = false, bytesPerSecond = 0 } = this.#steering?.of(number) ?? {};
        return { number, takesBulk: carries, mark: config?.mark ?? 0, bytesPerSecond, endpoint };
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
    if (steering === undefined) return undefined;
    const falls = this.#calls === this.#zero && addressOf(this.#zero) !== undefined;
    return [...this.#further, ...(falls ? [this.#zero] : [])].map(({ number, totals, credit, size }) => {
      const { phase, carries, rttMs } = steering.of(number);
      return {
        peerId,
        number,
        transport: 'tunnel',
        phase,
        carries,
        rttMs,
        ...steering.evidence(number, now),
        ...(size.narrowedTo !== undefined && { narrowedTo: size.narrowedTo }),
        sentBytes: totals.sentWireBytes,
        receivedBytes: totals.receivedWireBytes + credit.receivedWireBytes,
        ...(totals.receivedDatagrams > 0 && totals.endpoint && { remoteIp: totals.endpoint.address }),
      };
    });
  }
}
