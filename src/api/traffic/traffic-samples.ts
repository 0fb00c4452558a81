/** The last hours of traffic, for each service and peer, in memory. */
import type { Static } from 'typebox';
import type { Clock } from '../../../events/clock.ts';
import type { TrafficSamples } from '../schemas/timeline.ts';
import type { Traffic } from '../schemas/traffic.ts';

const INTERVAL_MS = 5_000;
/** Three hours. */
const SLOTS = 2_160;
/** A ring takes 69 KB and exists only while it holds traffic, so all rings take 18 MB at most. */
const MOST_RINGS = 256;
const METRICS = [
  'sent',
  'received',
  'connections',
  'new_connections',
  'waiting_connections',
  'limit_wait',
  'round_trip',
  'loss',
] as const;

type Now = Static<typeof Traffic>;
type Bytes = { readonly bytes: number };
interface Counters {
  readonly services: readonly Pick<
    Now['services'][number],
    | 'service_id'
    | 'side'
    | 'connections'
    | 'active'
    | 'waiting'
    | 'bytes_in'
    | 'bytes_out'
    | 'limiter_wait_ms'
  >[];
  readonly links: readonly Omit<Now['links'][number], 'idle' | 'leased' | 'loss'>[];
  readonly tunnels: readonly { readonly peer_id: string; readonly sent: Bytes; readonly received: Bytes }[];
}
type Metric = (typeof METRICS)[number];
/** NaN: not measured. */
type Sample = Record<Metric, number>;
type OtherEnd = (service: string, side: 'entry' | 'exit') => string | undefined;

const IDLE: Readonly<Sample> = {
  sent: 0,
  received: 0,
  connections: 0,
  new_connections: 0,
  waiting_connections: 0,
  limit_wait: 0,
  round_trip: Number.NaN,
  loss: Number.NaN,
};

export interface Sampler {
  start(): void;
  stop(): void;
  /** Of a service or peer, between two times. */
  series(id: string, since: number, until: number): Static<typeof TrafficSamples>;
  /** Bits a second in both directions by id, from the last sample by a time. */
  ratesAt(time: number): (id: string) => number | null;
}

/** Peers come first. `rate` turns a counter into its growth a second. */
function samplesOf(
  counters: Counters,
  otherEnd: OtherEnd,
  rate: (key: string, count: number | null) => number,
) {
  const samples = new Map<string, Sample>();
  const of = (id: string): Sample => {
    const sample = samples.get(id) ?? { ...IDLE };
    samples.set(id, sample);
    return sample;
  };
  const links = counters.links.map((link) => ({
    ...link,
    sent: rate(`${link.peer_id} ${link.transport} sent`, link.bytes_sent),
    again: rate(`${link.peer_id} ${link.transport} again`, link.bytes_retransmitted),
  }));
  // Of TCP and KCP to one peer, the busier one counts.
  for (const { peer_id, rtt_ms, sent, again } of links.sort((a, b) => a.sent - b.sent)) {
    if (rtt_ms !== null) of(peer_id).round_trip = rtt_ms;
    if (sent > 0) of(peer_id).loss = Math.min(100, (100 * again) / sent);
  }
  for (const { peer_id, sent, received } of counters.tunnels) {
    of(peer_id).sent += 8 * rate(`${peer_id} sent`, sent.bytes);
    of(peer_id).received += 8 * rate(`${peer_id} received`, received.bytes);
  }
  for (const service of counters.services) {
    const { service_id: id, side, connections, active, bytes_in, bytes_out, limiter_wait_ms } = service;
    const opened = rate(`${id} ${side} new`, connections);
    const sent = 8 * rate(`${id} ${side} in`, bytes_in);
    const received = 8 * rate(`${id} ${side} out`, bytes_out);
    const waited = rate(`${id} ${side} wait`, limiter_wait_ms);
    const peer = sent + received + active + opened === 0 ? undefined : otherEnd(id, side);
    if (peer === undefined) continue;
    const { round_trip, loss } = of(peer);
    for (const sample of [of(peer), Object.assign(of(id), { round_trip, loss })]) {
      sample.sent += sent;
      sample.received += received;
      sample.connections += active;
      sample.new_connections += opened;
      sample.waiting_connections += service.waiting ?? 0;
      sample.limit_wait += waited;
    }
  }
  return samples;
}

export function createSampler(deps: {
  readonly clock: Clock;
  readonly counters: () => Counters;
  readonly otherEnd: OtherEnd;
  readonly onError: (error: unknown) => void;
}): Sampler {
  const { clock } = deps;
  /** `complete`: no sample was dropped for lack of a ring, so everything without a ring was idle. */
  let ticks: { readonly number: number; readonly time: number; readonly complete: boolean }[] = [];
  const rings = new Map<
    string,
    { readonly values: Float32Array; readonly first: number; lastActive: number }
  >();
  let counts = new Map<string, number>();
  let countedAt = 0;
  let number = 0;
  let cancel = () => {};

  function take(): void {
    const seconds = Math.max(1, clock.monotonic() - countedAt) / 1_000;
    const counters = deps.counters();
    const before = counts;
    counts = new Map();
    countedAt = clock.monotonic();
    const samples = samplesOf(counters, deps.otherEnd, (key, count) => {
      counts.set(key, count ?? 0);
      return Math.max(0, (count ?? 0) - (before.get(key) ?? 0)) / seconds;
    });
    number += 1;
    for (const id of samples.keys())
      if (!rings.has(id) && rings.size < MOST_RINGS)
        rings.set(id, {
          values: new Float32Array(SLOTS * METRICS.length),
          first: number,
          lastActive: number,
        });
    for (const [id, ring] of rings) {
      const sample = samples.get(id);
      ring.values.set(
        METRICS.map((metric) => (sample ?? IDLE)[metric]),
        (number % SLOTS) * METRICS.length,
      );
      if (sample !== undefined) ring.lastActive = number;
      else if (number - ring.lastActive >= SLOTS) rings.delete(id);
    }
    const time = clock.now();
    // Times stay in order when the clock is set back.
    ticks = ticks.filter((tick) => tick.number > number - SLOTS && tick.time < time);
    ticks.push({ number, time, complete: [...samples.keys()].every((id) => rings.has(id)) });
  }

  function schedule(): void {
    cancel = clock.after(INTERVAL_MS, () => {
      schedule();
      try {
        take();
      } catch (error) {
        deps.onError(error);
      }
    });
  }

  function read(id: string, tick: (typeof ticks)[number], metric: Metric): number | null {
    const ring = rings.get(id);
    const stored =
      ring && ring.first <= tick.number
        ? ring.values[(tick.number % SLOTS) * METRICS.length + METRICS.indexOf(metric)]
        : undefined;
    const value = stored ?? (tick.complete ? IDLE[metric] : Number.NaN);
    return Number.isNaN(value) ? null : Number(value.toPrecision(6));
  }

  return {
    start() {
      countedAt = clock.monotonic();
      schedule();
    },
    stop: () => cancel(),
    series(id, since, until) {
      const within = ticks.filter(({ time }) => time >= since && time <= until);
      const columns = METRICS.map((metric) => [metric, within.map((tick) => read(id, tick, metric))]);
      return { times: within.map(({ time }) => time), ...Object.fromEntries(columns) };
    },
    ratesAt(time) {
      const tick = ticks.findLast((one) => one.time <= time && one.time > time - 3 * INTERVAL_MS);
      return (id) => {
        const sent = tick && read(id, tick, 'sent');
        return tick === undefined || sent == null ? null : sent + (read(id, tick, 'received') ?? 0);
      };
    },
  };
}
