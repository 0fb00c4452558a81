/** The present rate of each service that ends on this host, and its limit. */
import type { Static } from 'typebox';
import type { Clock } from '../../../events/clock.ts';
import { rounded } from '../../../events/line-test.ts';
import type { Line } from '../../engines/line/contract.ts';
import type { TrafficSide } from '../ports.ts';
import type { Throughput } from '../schemas/traffic.ts';
import { limitOf } from './bottleneck.ts';

/** Long enough for two of a peer's reports, and for a steady rate under a bandwidth limit. */
const INTERVAL_MS = 2_000;

/** This host's end of a service. */
export interface End {
  readonly side: 'entry' | 'exit';
  readonly peerId: string;
  readonly limitBits: number;
}

export interface ThroughputMeter {
  start(): void;
  stop(): void;
  /** By service, over the last interval. */
  now(): ReadonlyMap<string, Static<typeof Throughput>>;
}

type Bytes = { readonly bytes: number };

interface Dependencies {
  readonly clock: Clock;
  readonly traffic: Pick<TrafficSide, 'stats'>;
  readonly tunnels: {
    stats(): { readonly peers: readonly { peerId: string; sent: Bytes; received: Bytes }[] };
  };
  readonly endOf: (serviceId: string) => End | undefined;
  readonly onError: (error: unknown) => void;
}

/** Turns a counter into its growth a second. */
type Rate = (key: string, count: number) => number;
type Load = Record<keyof Line, { bits: number; flowBits: number }>;

function measure({ traffic, tunnels, endOf }: Dependencies, rate: Rate): ReturnType<ThroughputMeter['now']> {
  const { services, lines, threads } = traffic.stats();
  const busy = Math.max(0, ...threads.map(({ busyMs }, index) => rate(`thread ${index}`, busyMs) / 1_000));
  const host = { busy, flowBits: 0 };
  const loads = new Map<string, Load>();
  function count(peerId: string, bits: Record<keyof Line, number>, flows: number): Load {
    const load = loads.get(peerId) ?? { out: { bits: 0, flowBits: 0 }, in: { bits: 0, flowBits: 0 } };
    loads.set(peerId, load);
    for (const way of ['out', 'in'] as const) {
      load[way].bits += bits[way];
      load[way].flowBits = Math.max(load[way].flowBits, bits[way] / Math.max(1, flows));
    }
    return load;
  }
  const measured = Object.entries(services).flatMap(([id, sides]) => {
    const end = endOf(id);
    if (end === undefined) return [];
    const { bytesIn, bytesOut, active, connections, detail } = sides[end.side];
    const grown = (name: string, counter: number) => rate(`${id} ${end.side} ${name}`, counter);
    const bits = { out: 8 * grown('in', bytesIn), in: 8 * grown('out', bytesOut) };
    // Connections that ended within the interval have moved bytes too.
    const flows = Math.max(active, (grown('new', connections) * INTERVAL_MS) / 1_000);
    host.flowBits = Math.max(host.flowBits, Math.max(bits.out, bits.in) / Math.max(1, flows));
    const waiting = grown('wait', detail?.limiterWaitMs ?? 0) / 1_000;
    const suspended = (detail?.suspended ?? 0) > 0;
    return [{ id, ...end, bits, waiting, suspended, load: count(end.peerId, bits, flows) }];
  });
  for (const { peerId, sent, received } of tunnels.stats().peers)
    count(
      peerId,
      { out: 8 * rate(`${peerId} out`, sent.bytes), in: 8 * rate(`${peerId} in`, received.bytes) },
      1,
    );

  return new Map(
    measured.map(({ id, side, peerId, limitBits, bits, waiting, suspended, load }) => {
      const pace = (way: keyof Line) => ({
        mbps: rounded(bits[way] / 1e6),
        limited_by: limitOf({
          way,
          bits: bits[way],
          limitBits,
          waiting: way === 'out' ? waiting : 0,
          suspended,
          line: lines[peerId] ?? {},
          peer: load[way],
          host,
        }),
      });
      const [up, down] = side === 'entry' ? (['out', 'in'] as const) : (['in', 'out'] as const);
      return [id, { peer_id: peerId, download: pace(down), upload: pace(up) }];
    }),
  );
}

export function createThroughputMeter(deps: Dependencies): ThroughputMeter {
  const { clock } = deps;
  let latest: ReturnType<ThroughputMeter['now']> = new Map();
  let counts = new Map<string, number>();
  let countedAt = 0;
  let cancel = (): void => {};

  function look(): void {
    cancel = clock.after(INTERVAL_MS, look);
    const seconds = Math.max(1, clock.monotonic() - countedAt) / 1_000;
    const before = counts;
    counts = new Map();
    countedAt = clock.monotonic();
    try {
      latest = measure(deps, (key, count) => {
        counts.set(key, count);
        return Math.max(0, count - (before.get(key) ?? count)) / seconds;
      });
    } catch (error) {
      latest = new Map();
      deps.onError(error);
    }
  }

  return { start: look, stop: () => cancel(), now: () => latest };
}
