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
  ['connections_total', 'Connections accepted.', (flow) => flow.connections],
  ['active_connections', 'Open connections.', (flow) => flow.active],
  ['received_bytes_total', 'Bytes read from clients (entry) or destinations (exit).', (flow) => flow.bytesIn],
  ['sent_bytes_total', 'Bytes written to clients (entry) or destinations (exit).', (flow) => flow.bytesOut],
  ['refused_total', 'Connections refused by a rule or a limit.', (flow) => flow.refused],
  ['failed_total', 'Connections that did not reach their destination.', (flow) => flow.failed],
];

const DETAILS: readonly (readonly [suffix: string, help: string, read: (detail: FlowDetail) => number])[] = [
  ['reused_links_total', 'Connections on a link that had carried one before.', (detail) => detail.reused],
  ['timed_out_total', 'Connections reset by the idle timeout.', (detail) => detail.timedOut],
  ['limiter_waits_total', 'Times the bandwidth limit held a connection.', (detail) => detail.limiterWaits],
  [
    'limiter_wait_seconds_total',
    'Time that connections waited for the bandwidth limit.',
    (detail) => detail.limiterWaitMs / 1_000,
  ],
  [
    'waiting_connections',
    'Connections that lost their link and wait for another.',
    (detail) => detail.suspended,
  ],
  ['resumed_total', 'Times a connection continued on another link.', (detail) => detail.resumed],
  ['not_resumed_total', 'Connections that lost their link and were reset.', (detail) => detail.notResumed],
];

const RETAINED: readonly (readonly [suffix: string, help: string, key: keyof TproxyStats['retained']])[] = [
  ['bytes', 'Sent data that is kept until the peer acknowledges it.', 'bytes'],
  ['budget_bytes', 'Limit of the retained data (TPROXY_RESUME_MEGABYTES).', 'budget'],
  ['overflows_total', 'Times a connection dropped retained data for lack of memory.', 'overflows'],
];

/** Of links to a peer, this side's sending. */
const PATHS: readonly (readonly [suffix: string, help: string, read: (path: Path) => number])[] = [
  ['rtt_seconds', 'Round trip of the link that sent last.', (path) => path.rttMs / 1_000],
  ['sent_bytes_total', 'Bytes sent on links, repeated ones counted again.', (path) => path.bytesSent],
  ['retransmitted_bytes_total', 'Bytes sent again on links.', (path) => path.bytesRetransmitted],
];

const THREADS: readonly (readonly [suffix: string, help: string, read: (thread: Thread) => number])[] = [
  [
    'busy_seconds_total',
    'Time that a thread had work. A rate near 1 means that it is saturated.',
    (thread) => thread.busyMs / 1_000,
  ],
  ['connections', 'Open connections that a thread carries.', (thread) => thread.flows],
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
      help: 'Time until the destination was connected.',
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
    help: 'Refused without a service: connections that were not captured, links without a session, and flows that no route allows.',
    labelNames: ['kind'],
    read(give) {
      const { connections, carriers, flows } = stats().refused;
      for (const [kind, count] of Object.entries({ connection: connections, link: carriers, flow: flows }))
        give({ kind }, count);
    },
  });
  registerFigures(registry, {
    name: 'arctic_tproxy_links',
    help: 'Links to other agents by state.',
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
    help: 'Threads of the TCP engine (RELAY_THREADS).',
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
