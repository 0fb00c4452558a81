/** A site with several lines and its exit, under a virtual clock. The paths' logic is real; the threads are a model of their counts. */

import { PeerPaths } from '../../../src/engines/iptun/peer-paths.ts';
import type { Target } from '../../../src/engines/iptun/prober.ts';
import { ECHO, NO_TOTALS, type PathTotals, TRAIN } from '../../../src/engines/iptun/totals.ts';
import { createStandbyExchange } from '../../../src/paths/standby-exchange.ts';
import { endsOfPath, pathNumber } from '../../../src/vocabulary/net/uplinks.ts';

export interface Line {
  rttMs: number;
  jitterMs: number;
  loss: number;
  mbit: number;
  standby?: boolean;
  /** It drops all that is sent before this time. */
  deadUntil?: number;
  /** It drops all that this end sends. */
  deafTo?: Side | undefined;
  /** It drops longer IP packets. */
  mtu?: number;
  /** Its NAT drops the datagrams of the site's own port. */
  stale?: boolean;
  /** By sender: until when its queue is busy. Lines that share a bottleneck share this object. */
  busy: { site: number; exit: number };
}

type Side = 'site' | 'exit';
type Counts = { -readonly [Key in keyof PathTotals]: PathTotals[Key] } & { trainAt: number };
interface Datagram {
  readonly kind: 'packet' | 'probe' | 'answer';
  readonly size: number;
  readonly ticket?: number;
  readonly arrivedAt?: number;
  /** The site's end of it is a fresh port. */
  readonly fresh?: boolean;
  /** The prober's path, and the probe's time. */
  readonly probe?: { readonly path: number; readonly at: number };
}

const STEP_MS = 10;
const NAT_MS = 30_000;
/** Between the heartbeats of an idle pair, and from a change to the next one. */
const HEARTBEAT_MS = { rest: 25_000, woken: 1_000 };
/** IPv6 and UDP. */
const HEADERS = 48;
const HEARD_AT = { address: '2001:db8::1', port: 1 };

export interface SiteOptions {
  readonly lines: readonly Line[];
  /** The exit's lines, if it has declared any. */
  readonly exitLines?: readonly Line[];
  /** The paths to all peers that use a standby. */
  readonly sharers?: number;
  /** The exit has addresses for its paths too, although the NAT lets it open none. */
  readonly announced?: boolean;
  /** The exit learns the paths at this time, and answers on path 0 until then. */
  readonly learnsAt?: number;
  /** The exit has the metered line, and does not know of the site's NAT. */
  readonly exitOwns?: boolean;
}

/** The site is behind NAT, so only it has addresses for its paths. */
export function createSite(options: SiteOptions, fraction: () => number) {
  const { lines, exitLines = [], sharers, announced = false, learnsAt = 0 } = options;
  const far = exitLines.length > 0 ? exitLines.map((_, at) => at + 1) : [0];
  const numbers = lines.flatMap((_, at) => far.map((theirs) => pathNumber(at + 1, theirs)));
  const linesOf = (number: number): Line[] => {
    const { own, theirs } = endsOfPath(number);
    return [lines[own - 1], exitLines[theirs - 1]].filter((line) => line !== undefined);
  };
  let now = 1_000;
  const arrivals = new Map<number, (() => void)[]>();
  const natOpenUntil = new Map<number, number>();
  /** The paths on which the exit has last heard a fresh port. */
  const heardFresh = new Set<number>();
  const lastArrival = new Map<string, number>();
  /** Bytes of both directions, by line. */
  const wire = new Map<Line, number>();
  let heartbeatAt = 0;

  // Both ends use the site's numbers here.
  const makeEnd = (side: Side) => {
    const paths = new PeerPaths(() => 1_500);
    paths.configure({
      endpoint: { host: '', port: 1 },
      paths: numbers.map((number) => ({
        number,
        mark: number,
        standby: linesOf(number).some(({ standby }) => standby),
        sharers: sharers ?? far.length,
        ...((side === 'site' || announced) && { ip: HEARD_AT.address }),
      })),
    });
    const counts = new Map(
      [0, ...numbers].map((number): [number, Counts] => [number, { ...NO_TOTALS, number, trainAt: 0 }]),
    );
    const tickAt = STEP_MS * Math.floor(10 * fraction());
    return {
      paths,
      counts,
      tickAt,
      standbys: createStandbyExchange({ monotonic: () => now }, () => {
        heartbeatAt = Math.min(heartbeatAt, now + HEARTBEAT_MS.woken);
      }),
      calls: 0,
      moves: 0,
      counted: false,
      heardAt: now,
      pause: 0,
    };
  };
  const ends = { site: makeEnd('site'), exit: makeEnd('exit') };
  const countsOf = (side: Side, number: number) => ends[side].counts.get(number) as Counts;

  function send(from: Side, number: number, datagram: Datagram, begun = now): void {
    const counts = countsOf(from, number);
    if (datagram.kind === 'packet') counts.sentPackets += 1;
    ends[from].counted = true;
    counts.sentWireBytes += datagram.size;
    counts.sentDatagrams += 1;
    if (number === 0) return;
    const fresh = datagram.fresh ?? (from === 'site' ? counts.onFreshPort > 0 : heardFresh.has(number));
    if (from === 'site') natOpenUntil.set(number, now + NAT_MS);
    let at = begun;
    for (const line of linesOf(number)) {
      wire.set(line, (wire.get(line) ?? 0) + datagram.size + HEADERS);
      if (now < (line.deadUntil ?? 0) || fraction() < line.loss) return;
      if (line.deafTo === from || datagram.size + HEADERS > (line.mtu ?? Infinity) || (line.stale && !fresh))
        return;
      line.busy[from] = Math.max(line.busy[from], begun) + (datagram.size * 8) / line.mbit / 1_000;
      at += line.busy[from] - begun + line.rttMs / 2 + line.jitterMs * fraction();
    }
    if (from === 'exit' && now > (natOpenUntil.get(number) ?? 0)) return;
    at = Math.max(at, lastArrival.get(from + number) ?? 0);
    lastArrival.set(from + number, at);
    const step = Math.max(Math.ceil(at / STEP_MS) * STEP_MS, now + STEP_MS);
    const arrive = () => receive(from === 'site' ? 'exit' : 'site', number, { ...datagram, fresh }, at);
    arrivals.set(step, [...(arrivals.get(step) ?? []), arrive]);
  }

  function receive(side: Side, number: number, datagram: Datagram, at: number): void {
    const end = ends[side];
    const counts = countsOf(side, now < learnsAt ? 0 : number);
    end.counted = true;
    counts.receivedDatagrams += 1;
    if (side === 'exit') Object.assign(counts, { endpoint: HEARD_AT, roams: Number(announced) });
    const { kind, ticket = 0, probe, arrivedAt = 0, fresh } = datagram;
    if (side === 'exit') heardFresh[fresh ? 'add' : 'delete'](number);
    else if (!fresh || kind === 'answer')
      countsOf(side, number).onFreshPort = countsOf(side, number).roams = Number(fresh);
    if (kind === 'probe') send(side, number, { ...datagram, kind: 'answer', size: 40, arrivedAt: at }, at);
    if (kind === 'packet') {
      counts.receivedLoads += 1;
      end.pause = Math.max(end.pause, at - end.heardAt);
      end.heardAt = at;
    }
    if (kind !== 'answer' || probe === undefined) return;
    const asked = countsOf(side, probe.path);
    if (ticket >= TRAIN) {
      if (asked.train !== ticket) [asked.train, asked.cars, asked.trainAt] = [ticket, 0, arrivedAt];
      asked.cars += 1;
      asked.trainUs = (arrivedAt - asked.trainAt) * 1_000;
    } else if (ticket < ECHO) {
      asked.sized = Math.max(asked.sized, ticket);
    } else if (ticket !== asked.echoed) {
      Object.assign(asked, { echoes: asked.echoes + 1, echoed: ticket, rttUs: (at - probe.at) * 1_000 });
    }
  }

  function tick(side: Side): void {
    const end = ends[side];
    if (end.counted) end.paths.count([...end.counts.values()].map((counts) => ({ ...counts })));
    end.counted = false;
    const role = side === 'site' ? 'exit' : 'other';
    const answersOnly = (path: number) => end.standbys.answersOnly('peer', path);
    const { probes } = end.paths.steer(now, { role, answersOnly });
    const { calls } = end.paths.snapshot();
    if (calls !== end.calls) end.moves += 1;
    end.calls = calls;
    const portOf = (target: Target) =>
      side === 'site' && target !== 'current' && { fresh: target === 'fresh' };
    for (const { path, size, ticket, target } of probes)
      send(side, path, { kind: 'probe', size, ticket, probe: { path, at: now }, ...portOf(target) });
  }

  const callsOf = (side: Side): number => ends[side].calls;
  const isStandby = (number: number) => linesOf(number).some(({ standby }) => standby);
  /** As operators see them. */
  function reportsOf(side: Side) {
    const standbys = numbers.filter(isStandby).map((number) => ({
      number,
      canDial: side === 'site' || announced,
      isOwn: (side === 'exit') === (options.exitOwns === true),
    }));
    const reports = ends[side].paths.reports('peer', now) ?? [];
    return ends[side].standbys.judge('peer', { reports, standbys }, 'heard');
  }
  function heartbeat(): void {
    const passes = (number: number) => linesOf(number).every((line) => now >= (line.deadUntil ?? 0));
    if (!numbers.some(passes)) return;
    heartbeatAt = now + HEARTBEAT_MS.rest;
    for (const [from, to] of [
      [ends.site, ends.exit],
      [ends.exit, ends.site],
    ] as const)
      to.standbys.receive(
        'peer',
        from.standbys
          .resultsFor('peer')
          .map(([number, ...rest]) => [((number & 15) << 4) | (number >> 4), ...rest]),
      );
  }
  const sides = ['site', 'exit'] as const;

  return {
    now: () => now,
    /** Of the exit as a whole, at the site. */
    phase: () => ends.site.paths.phase,
    /** The longest IP packet that an end sends. */
    mtuOf: (side: Side) => ends[side].paths.largest + HEADERS,
    /** Both ends, or one so far, have a new session. */
    renew(only?: Side) {
      for (const side of only ? [only] : (['site', 'exit'] as const)) ends[side].paths.renew();
    },
    /** The site's line that carries the calls of that end. */
    lineOf: (side: Side): Line | undefined => linesOf(callsOf(side))[0],
    /** The datagrams that an end has sent on this line. */
    sentOn: (line: Line, side: Side) =>
      numbers.reduce(
        (sum, one) => sum + (linesOf(one).includes(line) ? countsOf(side, one).sentDatagrams : 0),
        0,
      ),
    /** Of all paths on this line, at both ends. */
    reportsOn: (line: Line, at: readonly Side[] = sides) =>
      at.flatMap(reportsOf).filter(({ number }) => linesOf(number).includes(line)),

    /** `talkers` send a packet of `size` bytes every 20 ms. `each` is called every 100 ms. */
    run(ms: number, talkers: readonly Side[] = [], each = () => {}, size = 200) {
      wire.clear();
      for (const end of Object.values(ends)) Object.assign(end, { moves: 0, pause: 0, heardAt: now });
      const packets = new Map<Line | undefined, number>();
      for (const until = now + ms; now < until; now += STEP_MS) {
        for (const arrive of arrivals.get(now) ?? []) arrive();
        arrivals.delete(now);
        for (const side of sides)
          if (now % 100 === ends[side].tickAt && (side === 'site' || now >= learnsAt)) tick(side);
        if (now % 1_000 === 0 && numbers.some(isStandby)) sides.forEach(reportsOf);
        if (now >= heartbeatAt) heartbeat();
        if (now % 100 === 0) each();
        for (const side of now % 20 === 0 ? talkers : []) {
          const [line] = linesOf(callsOf(side));
          packets.set(line, (packets.get(line) ?? 0) + 1);
          send(side, callsOf(side), { kind: 'packet', size });
        }
      }
      const listeners = talkers.map((side) => ends[side === 'site' ? 'exit' : 'site']);
      return {
        pause: Math.max(0, ...listeners.map(({ pause, heardAt }) => Math.max(pause, now - heardAt))),
        moves: Math.max(ends.site.moves, ends.exit.moves),
        packetsOn: (line: Line) => packets.get(line) ?? 0,
        bytesOn: (line: Line) => wire.get(line) ?? 0,
      };
    },
  };
}
