/** How a simulated engine judges its paths to a peer. The times are those of "The state of a path" in ops/docs/architecture.md. */
import type { EnginePath, PathReport, Phase, Treatment } from '../../../src/engines/contract.ts';
import type { Host } from './contract.ts';
import { ONE_WAY_MS, type Wire } from './network.ts';

type Transport = 'tcp' | 'tunnel';

export interface Timers {
  /** Until a way that works is used. */
  readonly up: number;
  /** Since a way has failed. A peer that closes its links is suspect at once. */
  readonly suspect: number;
  readonly down: number;
}

export class Judge {
  works = false;
  #since: number;
  #before: Phase = 'probing';
  #isClosed = false;
  #heardAt: number | undefined;
  readonly #timers: Timers;

  constructor(timers: Timers, now: number) {
    [this.#timers, this.#since] = [timers, now];
  }

  observe(now: number, works: boolean, isClosed = false): void {
    if (works === this.works) return;
    this.#before = this.phase(now);
    if (this.works) this.#heardAt = now;
    [this.works, this.#since, this.#isClosed] = [works, now, isClosed];
  }

  phase(now: number): Phase {
    const { up, suspect, down } = this.#timers;
    if (this.works) return now - this.#since >= up ? 'up' : this.#before;
    const failing = now - this.#since + (this.#isClosed ? suspect : 0);
    if (failing >= down) return 'down';
    return failing >= suspect && this.#before === 'up' ? 'suspect' : this.#before;
  }

  evidence(now: number) {
    const phase = this.phase(now);
    const heardAt = this.works && phase === 'up' ? now : this.#heardAt;
    const cause = this.#isClosed ? 'refused' : 'silent';
    return {
      phase,
      heardAgo: heardAt === undefined ? null : now - heardAt,
      ...(['suspect', 'down'].includes(phase) && { failingFor: now - (this.#heardAt ?? this.#since), cause }),
    } as const;
  }
}

const TIMERS: Record<Transport, Timers> = {
  tcp: { up: 500, suspect: 1_250, down: 6_250 },
  tunnel: { up: 500, suspect: 750, down: 3_500 },
};
/** Until the links have moved to the API's port, and the tunnel to a link. */
const FALLBACK_MS: Record<Transport, number> = { tcp: 3_000, tunnel: 4_500 };
const BEST_FIRST: readonly Phase[] = ['up', 'suspect', 'probing', 'down'];
/** Stands for the paths that only the peer has. Both engines use them as a last resort. */
const STRAY: EnginePath = { number: -1, mark: 0, standby: true };
const mirrored = (number: number) => ((number & 15) << 4) | (number >> 4);

/** The paths of one engine to one peer. */
export class PeerPaths {
  /** The peer's host, if its agent has met this one. */
  far: Host | undefined;
  /** The transport has left its own port. */
  isOnFallback = false;
  isCalledBack = false;
  /** A packet gets to the peer's kernel, and back. */
  reaches = false;
  paths: readonly EnginePath[] = [];
  readonly peerId: string;
  readonly #host: Host;
  readonly #transport: Transport;
  readonly #judges = new Map<number, Judge>();
  readonly #remoteIps = new Map<number, string>();

  constructor(host: Host, transport: Transport, peerId: string) {
    [this.#host, this.#transport, this.peerId] = [host, transport, peerId];
  }

  get #usable(): readonly EnginePath[] {
    return [...this.paths, STRAY];
  }

  #judgeOf({ number }: EnginePath): Judge {
    if (!this.#judges.has(number))
      this.#judges.set(number, new Judge(TIMERS[this.#transport], this.#host.world.time.now));
    return this.#judges.get(number);
  }

  review(): void {
    const { world, site, run } = this.#host;
    const { network, time } = world;
    const far = world.hosts.find((one) => one.peerId === this.peerId);
    const engineOf = (host: Host | undefined) => host?.run?.[this.#transport === 'tcp' ? 'relay' : 'tunnel'];
    const back = engineOf(far)?.peers.get(this.#host.peerId);
    const knows = (a: Host, b: Host) =>
      b.run.keys.byId(a.run.keys.current(b.peerId)?.sessionId ?? '') !== undefined;
    const answers =
      back !== undefined &&
      !far.isFrozen &&
      run !== undefined &&
      (knows(this.#host, far) || knows(far, this.#host));
    const closedFor = far && network.closedFor(this.#transport === 'tcp' ? 'carrier' : 'udp', site, far.site);
    const isMoving = closedFor !== undefined && closedFor < FALLBACK_MS[this.#transport];
    const dial = (from: Host, to: Host | undefined, { ip, mark }: EnginePath): [Wire, Wire] | undefined => {
      const [own, theirs] = [ip && from.wireTo(ip, mark), network.dialed(ip)];
      return theirs?.site === to?.site && network.passes(own, theirs) ? [own, theirs] : undefined;
    };
    // The relay forgets a path that is no longer declared.
    for (const number of this.#judges.keys())
      if (!this.#usable.some((path) => path.number === number)) this.#judges.delete(number);
    this.far = far;
    this.isOnFallback = closedFor !== undefined && !isMoving;
    this.isCalledBack = !this.paths.some(({ ip }) => network.dialed(ip));
    this.reaches = false;
    const ownOf = ({ number }: EnginePath) =>
      this.paths.find((one) => one.number === mirrored(number)) ?? STRAY;
    for (const path of this.#usable) {
      // Either end may open a path.
      const isSame = (theirs: EnginePath) => ownOf(theirs) === path;
      const wire =
        dial(this.#host, far, path)?.[1] ??
        back?.paths
          .filter(isSame)
          .map((one) => dial(far, this.#host, one)?.[0])
          .find(Boolean);
      if (wire) this.#remoteIps.set(path.number, wire.seen);
      this.reaches ||= wire !== undefined;
      const isClosed = this.#transport === 'tcp' && wire !== undefined && back === undefined;
      this.#judgeOf(path).observe(time.now, answers && wire !== undefined && !isMoving, isClosed);
    }
  }

  #carrying(now: number): readonly EnginePath[] {
    const up = this.#usable.filter((path) => this.#judgeOf(path).phase(now) === 'up');
    return up.some(({ standby }) => !standby) ? up.filter(({ standby }) => !standby) : up;
  }

  /** Traffic reaches the peer now. */
  get delivers(): boolean {
    return this.deliversFor({});
  }

  deliversFor({ avoidsStandby }: Treatment = {}): boolean {
    const takes = (path: EnginePath) => !(avoidsStandby && path.standby) && this.#judgeOf(path).works;
    return !this.#host.isFrozen && this.#carrying(this.#host.world.time.now).some(takes);
  }

  get phase(): Phase {
    const phases = this.paths.map((path) => this.#judgeOf(path).phase(this.#host.world.time.now));
    if (this.#judgeOf(STRAY).phase(this.#host.world.time.now) === 'up') return 'up';
    return BEST_FIRST.find((phase) => phases.includes(phase)) ?? 'probing';
  }

  get heardAgo(): number | undefined {
    const { now } = this.#host.world.time;
    const ages = this.#usable.flatMap((path) => this.#judgeOf(path).evidence(now).heardAgo ?? []);
    return ages.length === 0 ? undefined : Math.min(...ages);
  }

  reports(): PathReport[] {
    const { now } = this.#host.world.time;
    const carrying = this.#carrying(now);
    return this.paths.map((path) => {
      const evidence = this.#judgeOf(path).evidence(now);
      return {
        ...evidence,
        peerId: this.peerId,
        number: path.number,
        transport: this.#transport,
        carries: carrying.includes(path),
        rttMs: evidence.phase === 'up' ? 2 * ONE_WAY_MS : null,
        remoteIp: this.#remoteIps.get(path.number),
        ...(this.#transport === 'tunnel' && this.isOnFallback && { isOverLink: true }),
        // Probes leave all the time.
        sentBytes: Math.floor(now / 100),
        receivedBytes: evidence.heardAgo === null ? 0 : Math.floor((now - evidence.heardAgo) / 100),
      };
    });
  }
}

/** Keeps what is known of the peers that remain. */
export function followPeers(
  known: Map<string, PeerPaths>,
  wanted: readonly { peerId: string; ip: string | undefined; paths?: readonly EnginePath[] }[],
  ownMark: number,
  make: (peerId: string) => PeerPaths,
): void {
  for (const peerId of known.keys()) if (!wanted.some((one) => one.peerId === peerId)) known.delete(peerId);
  for (const { peerId, ip, paths } of wanted) {
    if (!known.has(peerId)) known.set(peerId, make(peerId));
    known.get(peerId).paths = paths ?? [{ number: 0, mark: ownMark, standby: false, ip }];
  }
}
