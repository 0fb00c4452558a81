/** What the TCP benchmark runs. */
import type { LinkOptions } from '../lab/lab.ts';
import type { Contender, Outcome, PeerName, TcpLab } from './tcp-lab.ts';

/** One figure of an outcome. */
export interface Measure {
  readonly name: string;
  readonly unit: string;
  readonly digits: number;
  readonly read: (outcome: Outcome) => number;
  /** A direct connection has no such figure. */
  readonly proxiesOnly?: boolean;
}

export interface Work {
  /** What `--rows` calls it, behind its scene's. */
  readonly key: string;
  readonly name: string;
  /** All of the lab's when undefined. */
  readonly contenders?: readonly string[];
  readonly run: (lab: TcpLab, contender: Contender) => Promise<Outcome>;
  readonly measures: readonly Measure[];
}

export interface Scene {
  readonly key: string;
  readonly name: string;
  readonly link?: LinkOptions;
  readonly peers: readonly PeerName[];
  readonly works: readonly Work[];
}

const THROUGHPUT: Measure = { name: 'throughput', unit: 'Mbit/s', digits: 0, read: ({ mbit }) => mbit };
const CPU: Measure = {
  name: 'CPU',
  unit: 's/GB',
  digits: 2,
  read: (one) => one.cpuPerGigabyte,
  proxiesOnly: true,
};
const LATENCY: Measure = { name: 'p50', unit: 'ms', digits: 2, read: ({ p50 }) => p50 };

function clean(seconds: number): Scene {
  return {
    key: 'clean',
    name: 'clean link',
    peers: ['haproxy', 'haproxy-64k'],
    works: [
      {
        key: '1-flow',
        name: 'bulk, 1 flow',
        run: (lab, one) => lab.load(one, 'down', 1, seconds),
        measures: [THROUGHPUT, CPU],
      },
      {
        key: '16-flows',
        name: 'bulk, 16 flows',
        run: (lab, one) => lab.load(one, 'down', 16, seconds),
        measures: [THROUGHPUT, CPU],
      },
      {
        key: 'connections',
        name: 'new connections, 16 at a time',
        run: (lab, one) => lab.load(one, 'crr', 16, seconds, 64, 64),
        measures: [
          {
            name: 'rate',
            unit: '1/s',
            digits: 0,
            read: ({ operations }) => operations,
          },
          { ...CPU, unit: 'ms each', read: (one) => one.cpuPerOperation },
        ],
      },
      {
        key: 'ping-pong',
        name: 'ping-pong of 64 bytes',
        run: (lab, one) => lab.load(one, 'rr', 1, seconds, 64, 64),
        measures: [LATENCY],
      },
    ],
  };
}

function emulated(delay: number, loss: number, further: readonly Work[] = []): Scene {
  return {
    key: `${delay}ms-${loss}`,
    name: `200 Mbit/s, ${delay} ms, ${loss} % loss`,
    // The emulator delays one way; loss is in both directions.
    link: { rateMbit: 200, delayMs: delay / 2, lossPercent: loss, queueMs: 50 },
    peers: ['haproxy-bbr', 'kcptun'],
    works: [
      {
        key: 'first-4s',
        name: 'first 4 s of one flow',
        run: (lab, one) => lab.load(one, 'down', 1, 4),
        measures: [THROUGHPUT, CPU],
      },
      ...further,
    ],
  };
}

const fetching = (label: string, bytes: number, count: number): Work => ({
  key: label.replace(' ', ''),
  name: `new connection and ${label}`,
  run: (lab, one) => lab.load(one, 'get', bytes, count),
  measures: [LATENCY],
});

/** The line carries 1,448 bytes of every 1,500: 193 Mbit/s of payload. */
const STEADY: Work = {
  key: 'steady',
  name: 'steady state, 6 s after 3 s',
  contenders: ['direct-bbr', 'haproxy-bbr', 'arctic'],
  run: (lab, one) => lab.load(one, 'down', 1, 9, 3),
  measures: [THROUGHPUT],
};

const fairness = (flows: number): Work => ({
  key: `${flows}-flows`,
  name: `${flows} flows at once, 8 s`,
  contenders: ['direct-bbr', 'haproxy-bbr', 'arctic'],
  run: (lab, one) => lab.load(one, 'down', flows, 8),
  measures: [
    THROUGHPUT,
    {
      // 8 s of Mbit/s are as many MB.
      name: 'slowest flow by its fair share',
      unit: '',
      digits: 2,
      read: ({ mbit, least }) => (least * flows) / mbit,
    },
  ],
});

/** Everything, or with `quick` the main rows only, about four minutes at one round. */
export function scenes(quick: boolean): readonly Scene[] {
  const fetches = [fetching('64 KB', 65_536, quick ? 5 : 10), fetching('1 MB', 1_048_576, quick ? 3 : 5)];
  const further = quick ? fetches : [...fetches, STEADY, fairness(16)];
  return [clean(quick ? 2 : 4), emulated(100, 1, further), emulated(100, 0.1), emulated(50, 1)];
}
