import type { Static } from 'typebox';
import { rounded } from '../../../events/line-test.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import { requireService } from '../../commands/services.ts';
import type { Line, LineDirection } from '../../engines/line/contract.ts';
import type { ServiceId } from '../../vocabulary/brand.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { ApiContext, App } from '../context.ts';
import type { TrafficSide, TunnelSide } from '../ports.ts';
import { ServiceParams } from '../schemas/services.ts';
import type {
  FlowNow,
  LineFigures,
  LineNow,
  LinksTraffic,
  Resumption,
  SidesTraffic,
  TunnelNow,
} from '../schemas/traffic.ts';

/** What goes through the engines of this agent, now. Each end of a service sees its own side. */
export function trafficEndpoints(app: App, context: ApiContext): void {
  const { traffic, views } = context;

  app.get('/v1/traffic', () => trafficNow(context));

  app.get('/v1/services/:id/flows', { schema: { params: ServiceParams } }, async (request) => {
    const service = requireService(views, request.params.id as ServiceId);
    const flows = await traffic.flows(service.id);
    return { service_id: service.id, flows: flows.map(flowOf) };
  });
}

function trafficNow(context: ApiContext) {
  const { traffic, tunnels, views, clock } = context;
  const stats = traffic.stats();
  const { services, carriers, kcp, lines } = stats;
  const paces = context.measurements.throughput();
  return {
    at: isoTime(clock.now()),
    implementation: 'native' as const,
    services: Object.entries(services).flatMap(([id, sides]) =>
      (['entry', 'exit'] as const)
        .filter((side) => isOurSide(context, id, side) || sides[side].connections > 0)
        .map((side) => ({
          ...sideOf(id, views.services.get(id as ServiceId)?.name ?? null, side, sides[side]),
          ...(side === 'entry' && { first_client: sides.firstClient ?? null }),
          ...(paces.has(id) && isOurSide(context, id, side) && { throughput: paces.get(id) }),
        })),
    ),
    links: [...Object.entries(carriers).map(linksOf), ...Object.entries(kcp).filter(isUp).map(associationOf)],
    tunnels: tunnels.stats().peers.map(tunnelOf),
    resumption: resumptionOf(stats),
    lines: Object.entries(lines).map(([peer_id, line]) => ({ peer_id, ...lineOf(line) })),
  };
}

const figuresOf = (line: LineDirection): Static<typeof LineFigures> => ({
  rate_mbps: line.rateBits === 0 ? null : rounded(line.rateBits / 1e6),
  limit_found: line.limitFound,
  base_rtt_ms: rounded(line.baseRttMs),
  queue_ms: line.fresh ? rounded(line.queueMs) : null,
  own_loss_percent: line.ownLoss === null ? null : rounded(line.ownLoss * 100),
  congestion_loss_percent: line.fresh ? rounded(line.congestionLoss * 100) : null,
  full: line.full,
  shared: line.shared,
  cpu_bound: line.cpuBound,
  age_ms: Math.round(line.ageMs),
});

export const lineOf = (line: Line): Static<typeof LineNow> => ({
  out: line.out ? figuresOf(line.out) : null,
  in: line.in ? figuresOf(line.in) : null,
});

function isOurSide({ views, identity }: ApiContext, id: string, side: 'entry' | 'exit'): boolean {
  const service = views.services.get(id as ServiceId);
  return (
    service !== undefined &&
    (side === 'entry' ? [service.source_peer_id] : namedExits(service)).includes(identity.peerId)
  );
}

type OneSide = ReturnType<TrafficSide['stats']>['services'][string]['entry'];

function sideOf(
  service_id: string,
  name: string | null,
  side: 'entry' | 'exit',
  { detail, bytesIn, bytesOut, ...counts }: OneSide,
): Static<typeof SidesTraffic> {
  const opened = detail?.opened.reduce((sum, one) => sum + one, 0) ?? null;
  return {
    service_id,
    name,
    side,
    connections: counts.connections,
    active: counts.active,
    bytes_in: bytesIn,
    bytes_out: bytesOut,
    refused: counts.refused,
    failed: counts.failed,
    timed_out: detail?.timedOut ?? null,
    reused: detail?.reused ?? null,
    limiter_waits: detail?.limiterWaits ?? null,
    limiter_wait_ms: detail?.limiterWaitMs ?? null,
    opened,
    mean_open_ms: detail === undefined || !opened ? null : detail.openMs / opened,
    waiting: detail?.suspended ?? 0,
    resumed: detail?.resumed ?? 0,
    not_resumed: detail?.notResumed ?? 0,
  };
}

type Stats = ReturnType<TrafficSide['stats']>;

export function resumptionOf({ services, retained }: Stats): Static<typeof Resumption> {
  const total = (key: 'suspended' | 'resumed' | 'notResumed'): number =>
    Object.values(services).reduce(
      (sum, { entry, exit }) => sum + (entry.detail?.[key] ?? 0) + (exit.detail?.[key] ?? 0),
      0,
    );
  return {
    waiting: total('suspended'),
    resumed: total('resumed'),
    not_resumed: total('notResumed'),
    retained_bytes: retained.bytes,
    budget_bytes: retained.budget,
    overflows: retained.overflows,
  };
}

/** Of the two transports one row each. */
function linksOf([peer_id, { idle, leased, path }]: [string, Stats['carriers'][string]]): Static<
  typeof LinksTraffic
> {
  return {
    peer_id,
    transport: 'tcp',
    idle,
    leased,
    rtt_ms: path === undefined || path.rttMs === 0 ? null : path.rttMs,
    loss: path === undefined || path.bytesSent === 0 ? null : path.bytesRetransmitted / path.bytesSent,
    bytes_sent: path?.bytesSent ?? null,
    bytes_retransmitted: path?.bytesRetransmitted ?? null,
  };
}

/** A peer that does not answer over KCP has its connections over TCP; `arctic doctor` tells of it. */
const isUp = ([, { state }]: [string, Stats['kcp'][string]]): boolean => state === 'up';

const associationOf = ([peer_id, stats]: [string, Stats['kcp'][string]]): Static<typeof LinksTraffic> => ({
  peer_id,
  transport: 'kcp',
  idle: 0,
  leased: stats.flows,
  rtt_ms: stats.roundTripMs,
  loss: stats.loss,
  bytes_sent: stats.sentBytes,
  bytes_retransmitted: stats.repeatedBytes,
});

function tunnelOf(peer: ReturnType<TunnelSide['stats']>['peers'][number]): Static<typeof TunnelNow> {
  const counts = ({ packets, bytes, datagrams }: (typeof peer)['sent']) => ({ packets, bytes, datagrams });
  const { dropped, refused } = peer;
  return {
    peer_id: peer.peerId,
    device: peer.device,
    endpoint: peer.endpoint,
    aead: peer.aead,
    handshake_age_ms: peer.handshakeAgeMs,
    heard_ago_ms: peer.heardAgoMs,
    mtu: peer.mtu,
    sent: counts(peer.sent),
    received: counts(peer.received),
    lost: peer.lost,
    dropped: { unready: dropped.unready, socket: dropped.socket, limit: dropped.limit, line: dropped.line },
    refused: {
      replayed: refused.replayed,
      forged: refused.forged,
      malformed: refused.malformed,
      source: refused.source,
      congested: refused.congested,
      undelivered: refused.undelivered,
    },
  };
}

function flowOf(flow: Awaited<ReturnType<TrafficSide['flows']>>[number]): Static<typeof FlowNow> {
  const { path } = flow;
  return {
    side: flow.side,
    client: flow.client,
    destination: flow.destination,
    state: flow.state,
    age_ms: flow.ageMs,
    bytes_in: flow.bytesIn,
    bytes_out: flow.bytesOut,
    open_ms: flow.openMs,
    reused: flow.reused,
    limiter_waits: flow.limiterWaits,
    limiter_wait_ms: flow.limiterWaitMs,
    waiting_ms: flow.suspendedMs,
    resumed: flow.resumes,
    resumable: flow.resumable,
    retained_bytes: flow.retainedBytes,
    path:
      path === null
        ? null
        : {
            transport: path.transport,
            rtt_ms: path.rttMs,
            least_rtt_ms: path.leastRttMs,
            loss: path.loss,
            bytes_sent: path.bytesSent,
            bytes_retransmitted: path.bytesRetransmitted,
            retransmissions: path.retransmissions,
            congestion_control: path.congestionControl,
          },
  };
}
