import type { Registry } from 'prom-client';
import { registerKcpMetrics } from '../kcp/metrics.ts';
import { registerLineMetrics } from '../line/metrics.ts';
import { registerFigures, registerHistogram } from '../metric-family.ts';
import { oncePerTick } from '../once-per-tick.ts';
import {
  type FlowCounters,
  type FlowDetail,
  OPEN_BOUNDS,
  type TproxyEngine,
  type TproxyStats,
} from './contract.ts';

const SIDES = ['entry', 'exit'] as const;

/** What of a service's counters is shown, and whether it only ever grows. */
const FLOWS: readonly (readonly [suffix: string, help: string, read: (flow: FlowCounters) => number])[] = [
  ['connections_total', 'TCP connections accepted for the service.', (flow) => flow.connections],
  ['active_connections', 'Open TCP connections of the service.', (flow) => flow.active],
  [
    'received_bytes_total',
    'TCP bytes read from clients (at the entry) or servers (at the exit).',
    (flow) => flow.bytesIn,
  ],
  [
    'sent_bytes_total',
    'TCP bytes written to clients (at the entry) or servers (at the exit).',
    (flow) => flow.bytesOut,
  ],
  ['refused_total', 'TCP connections refused by a rule or a connection limit.', (flow) => flow.refused],
  ['failed_total', 'TCP connections that did not reach their destination.', (flow) => flow.failed],
];

const DETAILS: readonly (readonly [suffix: string, help: string, read: (detail: FlowDetail) => number])[] = [
  [
    'reused_links_total',
    'TCP connections that reused an existing carrier connection.',
    (detail) => detail.reused,
  ],
  ['timed_out_total', 'TCP connections reset by the idle timeout.', (detail) => detail.timedOut],
  [
    'limiter_waits_total',
    "Number of times the service's bandwidth limit delayed a TCP connection.",
    (detail) => detail.limiterWaits,
  ],
  [
    'limiter_wait_seconds_total',
    "Total time that TCP connections waited for the service's bandwidth limit.",
    (detail) => detail.limiterWaitMs / 1_000,
  ],
  [
    'waiting_connections',
    'TCP connections that lost their carrier connection and are waiting to resume.',
    (detail) => detail.suspended,
  ],
  [
    'resumed_total',
    'Number of times a TCP connection resumed on a new carrier connection.',
    (detail) => detail.resumed,
  ],
  [
    'not_resumed_total',
    'TCP connections that lost their carrier connection and were reset.',
    (detail) => detail.notResumed,
  ],
];

const RETAINED: readonly (readonly [suffix: string, help: string, key: keyof TproxyStats['retained']])[] = [
  [
    'bytes',
    'Sent TCP data that is buffered until the peer acknowledges it, so that connections can resume.',
    'bytes',
  ],
  [
    'budget_bytes',
    'Memory limit for the TCP data that is buffered so that connections can resume (TPROXY_RESUME_MEGABYTES).',
    'budget',
  ],
  [
    'overflows_total',
    'Number of times a TCP connection discarded its resume buffer because the memory limit was reached.',
    'overflows',
  ],
];

/** Of links to a peer, this side's sending. */
const PATHS: readonly (readonly [suffix: string, help: string, read: (path: Path) => number])[] = [
  [
    'rtt_seconds',
    'RTT of the most recently used carrier connection to the peer.',
    (path) => path.rttMs / 1_000,
  ],
  [
    'sent_bytes_total',
    'Bytes sent on carrier connections to the peer, including retransmissions.',
    (path) => path.bytesSent,
  ],
  [
    'retransmitted_bytes_total',
    'Bytes retransmitted on carrier connections to the peer.',
    (path) => path.bytesRetransmitted,
  ],
];

const THREADS: readonly (readonly [suffix: string, help: string, read: (thread: Thread) => number])[] = [
  [
    'busy_seconds_total',
    'Time that a TCP relay thread was busy. A rate near 1 means that the thread is saturated.',
    (thread) => thread.busyMs / 1_000,
  ],
  ['connections', 'Open connections on a TCP relay thread.', (thread) => thread.flows],
];

type Thread = ReturnType<TproxyEngine['stats']>['threads'][number];
type Path = NonNullable<ReturnType<TproxyEngine['stats']>['carriers'][string]['path']>;

/** Adds the TCP engine's counters to a registry; they are read when somebody asks, not on the data path. */
export function registerTproxyMetrics(
  registry: Registry,
  engine: Pick<TproxyEngine, 'stats'>,
  serviceName: (id: string) => string,
): void {
  const stats = oncePerTick(() => engine.stats());
  registerKcpMetrics(registry, { stats });
  registerLineMetrics(registry, { stats });
  const services = (
    give: (labels: Record<string, string>, flow: FlowCounters & { detail?: FlowDetail }) => void,
  ) => {
    for (const [service, sides] of Object.entries(stats().services))
      for (const side of SIDES) give({ service, name: serviceName(service), side }, sides[side]);
  };
  const labelNames = ['service', 'name', 'side'];
  for (const [suffix, help, read] of FLOWS) {
    registerFigures(registry, {
      name: `arctic_tproxy_${suffix}`,
      help,
      labelNames,
      read: (give) => services((labels, flow) => give(labels, read(flow))),
    });
  }
  for (const [suffix, help, read] of DETAILS) {
    registerFigures(registry, {
      name: `arctic_tproxy_${suffix}`,
      help,
      labelNames,
      read: (give) =>
        services((labels, { detail }) => {
          if (detail !== undefined) give(labels, read(detail));
        }),
    });
  }
  for (const [suffix, help, key] of RETAINED) {
    registerFigures(registry, {
      name: `arctic_tproxy_retained_${suffix}`,
      help,
      labelNames: [],
      read: (give) => give({}, stats().retained[key]),
    });
  }
  registerHistogram(
    registry,
    {
      name: 'arctic_tproxy_open_seconds',
      help: 'Time taken to connect to the destination of a TCP connection.',
      labelNames,
      read: (give) =>
        services((labels, { detail }) => {
          if (detail !== undefined) give(labels, { counts: detail.opened, sum: detail.openMs / 1_000 });
        }),
    },
    OPEN_BOUNDS,
  );
  registerFigures(registry, {
    name: 'arctic_tproxy_stray_refusals_total',
    help: 'Refused connections that belong to no service, by kind: not captured (connection), no session (link), or no matching route (flow).',
    labelNames: ['kind'],
    read(give) {
      const { connections, carriers, flows } = stats().refused;
      for (const [kind, count] of Object.entries({ connection: connections, link: carriers, flow: flows }))
        give({ kind }, count);
    },
  });
  registerFigures(registry, {
    name: 'arctic_tproxy_links',
    help: 'Carrier connections to the peer, by state.',
    labelNames: ['peer', 'state'],
    read(give) {
      for (const [peer, links] of Object.entries(stats().carriers)) {
        give({ peer, state: 'idle' }, links.idle);
        give({ peer, state: 'leased' }, links.leased);
      }
    },
  });
  registerFigures(registry, {
    name: 'arctic_tproxy_threads',
    help: 'Number of TCP relay threads (RELAY_THREADS).',
    labelNames: [],
    read: (give) => give({}, stats().threads.length),
  });
  for (const [suffix, help, read] of THREADS) {
    registerFigures(registry, {
      name: `arctic_tproxy_thread_${suffix}`,
      help,
      labelNames: ['thread'],
      read(give) {
        for (const [index, thread] of stats().threads.entries())
          give({ thread: String(index) }, read(thread));
      },
    });
  }
  for (const [suffix, help, read] of PATHS) {
    registerFigures(registry, {
      name: `arctic_tproxy_link_${suffix}`,
      help,
      labelNames: ['peer'],
      read(give) {
        for (const [peer, { path }] of Object.entries(stats().carriers))
          if (path !== undefined) give({ peer }, read(path));
      },
    });
  }
}
