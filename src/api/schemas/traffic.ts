import { Type } from 'typebox';
import { LIMITS } from '../../../events/text/throughput.ts';
import { Nullable, strict, Time } from './fields.ts';

const Side = Type.Union([Type.Literal('entry'), Type.Literal('exit')]);
const Count = Type.Integer({ minimum: 0 });
const Milliseconds = Type.Number({ minimum: 0 });
const Transport = Type.Union([Type.Literal('tcp'), Type.Literal('kcp')]);
const Loss = Type.Number({
  minimum: 0,
  description: 'The fraction of bytes retransmitted (TCP), or the smoothed fraction of datagrams lost (KCP).',
});

const Waiting = Type.Integer({
  minimum: 0,
  description: 'Connections that lost their carrier connection and are waiting to resume.',
});
const Resumed = Type.Integer({
  minimum: 0,
  description: 'The number of times a connection resumed on a new carrier connection.',
});
const NotResumed = Type.Integer({
  minimum: 0,
  description: 'Connections that lost their carrier connection and were reset.',
});

export const Pace = Type.Object(
  {
    mbps: Type.Number({ minimum: 0, description: 'Payload of all protocols in the last 2 s.' }),
    limited_by: Type.Enum(LIMITS, {
      description: '`unknown`: the bottleneck cannot always be determined on a local path.',
    }),
  },
  strict,
);

export const Throughput = Type.Object(
  { peer_id: Type.String({ description: 'The peer at the other end.' }), download: Pace, upload: Pace },
  { ...strict, description: 'A download runs from the exit to the entry.' },
);

export const LineFigures = Type.Object(
  {
    rate_mbps: Nullable(
      Type.Number({
        minimum: 0,
        description:
          "Arctic's share of the path's bandwidth, including headers. Null before the first transfer.",
      }),
    ),
    limit_found: Type.Boolean({ description: 'False while `rate_mbps` is only a lower bound.' }),
    base_rtt_ms: Type.Number({ minimum: 0, description: 'The RTT without queuing delay.' }),
    queue_ms: Nullable(Type.Number({ minimum: 0, description: 'Null when the figures are older than 3 s.' })),
    own_loss_percent: Nullable(
      Type.Number({
        minimum: 0,
        description:
          'Baseline packet loss, which occurs at any load. Null until enough packets have been sent.',
      }),
    ),
    congestion_loss_percent: Nullable(
      Type.Number({
        minimum: 0,
        description: 'Packet loss caused by congestion. Null when the measurements are older than 3 s.',
      }),
    ),
    full: Type.Boolean({ description: 'True while the path is the bottleneck.' }),
    shared: Type.Boolean({ description: 'True while other traffic is causing queuing on the path.' }),
    cpu_bound: Type.Boolean({ description: 'A relay thread of the sending host is saturated now.' }),
    age_ms: Type.Number({ minimum: 0, description: 'The age of the measurements.' }),
  },
  strict,
);

export const LineNow = Type.Object(
  { out: Nullable(LineFigures), in: Nullable(LineFigures) },
  {
    ...strict,
    description: 'Measurements of the path from the queried host to the peer (`out`) and back (`in`).',
  },
);

export const Resumption = Type.Object(
  {
    waiting: Waiting,
    resumed: Resumed,
    not_resumed: NotResumed,
    retained_bytes: Type.Integer({
      minimum: 0,
      description: 'Sent data that is buffered until the peer acknowledges it.',
    }),
    budget_bytes: Type.Integer({ minimum: 0, description: 'The limit of `retained_bytes`.' }),
    overflows: Type.Integer({
      minimum: 0,
      description: 'Times a connection dropped retained data for lack of memory.',
    }),
  },
  { ...strict, description: 'All services of this host together, since the agent started.' },
);

export const SidesTraffic = Type.Object(
  {
    service_id: Type.String(),
    name: Nullable(Type.String()),
    side: Side,
    connections: Count,
    active: Count,
    bytes_in: Type.Integer({ description: 'Read from clients (entry) or destinations (exit).' }),
    bytes_out: Type.Integer({ description: 'Written to clients (entry) or destinations (exit).' }),
    refused: Count,
    failed: Count,
    timed_out: Nullable(Count),
    reused: Nullable(
      Type.Integer({ description: 'Connections that reused an existing carrier connection.' }),
    ),
    limiter_waits: Nullable(Count),
    limiter_wait_ms: Nullable(Milliseconds),
    opened: Nullable(Type.Integer({ minimum: 0, description: 'Connections that the destination accepted.' })),
    mean_open_ms: Nullable(
      Type.Number({ description: 'Time to connect to the destination. Null before the first connection.' }),
    ),
    waiting: Waiting,
    resumed: Resumed,
    not_resumed: NotResumed,
    throughput: Type.Optional(Throughput),
    first_client: Type.Optional(
      Nullable(
        Type.String({
          description: 'On the entry: the first other host that connected since the agent started.',
        }),
      ),
    ),
  },
  strict,
);

export const LinksTraffic = Type.Object(
  {
    peer_id: Type.String(),
    transport: Transport,
    idle: Type.Integer({
      minimum: 0,
      description: 'Idle carrier connections that are ready for use. KCP needs none.',
    }),
    leased: Type.Integer({ minimum: 0, description: 'With a connection.' }),
    rtt_ms: Nullable(Milliseconds),
    loss: Nullable(Loss),
    bytes_sent: Nullable(Count),
    bytes_retransmitted: Nullable(Count),
  },
  strict,
);

const TunnelCounts = Type.Object({ packets: Count, bytes: Count, datagrams: Count }, strict);

export const TunnelNow = Type.Object(
  {
    peer_id: Type.String(),
    device: Type.String(),
    endpoint: Nullable(Type.String({ description: 'Where the peer was last heard from, or is expected.' })),
    aead: Type.String(),
    handshake_age_ms: Nullable(Milliseconds),
    heard_ago_ms: Nullable(Milliseconds),
    mtu: Count,
    sent: TunnelCounts,
    received: TunnelCounts,
    lost: Type.Integer({ minimum: 0, description: 'Datagrams from the peer that did not arrive.' }),
    dropped: Type.Object({ unready: Count, socket: Count, limit: Count, line: Count }, strict),
    refused: Type.Object(
      {
        replayed: Count,
        forged: Count,
        malformed: Count,
        source: Count,
        congested: Count,
        undelivered: Count,
      },
      strict,
    ),
  },
  strict,
);

export const Traffic = Type.Object(
  {
    at: Time,
    implementation: Type.Literal('native'),
    services: Type.Array(SidesTraffic),
    links: Type.Array(LinksTraffic),
    tunnels: Type.Array(TunnelNow),
    resumption: Resumption,
    lines: Type.Array(Type.Object({ peer_id: Type.String(), ...LineNow.properties }, strict)),
  },
  strict,
);

const End = Type.Object({ address: Type.String(), port: Type.Integer() }, strict);

export const FlowNow = Type.Object(
  {
    side: Side,
    client: End,
    destination: End,
    state: Type.Union([
      Type.Literal('waiting', { description: 'Waiting for a carrier connection to the peer.' }),
      Type.Literal('connecting', { description: 'Connecting to the destination.' }),
      Type.Literal('open'),
      Type.Literal('closing', { description: 'One direction has ended.' }),
    ]),
    age_ms: Milliseconds,
    bytes_in: Count,
    bytes_out: Count,
    open_ms: Nullable(Milliseconds),
    reused: Type.Boolean({ description: 'True if the connection reused an existing carrier connection.' }),
    limiter_waits: Count,
    limiter_wait_ms: Milliseconds,
    waiting_ms: Nullable(
      Type.Number({
        minimum: 0,
        description:
          'Time since the connection lost its carrier connection. Null unless it is waiting to resume.',
      }),
    ),
    resumed: Resumed,
    resumable: Type.Boolean({
      description: 'True if this host expects the connection to resume after losing its carrier connection.',
    }),
    retained_bytes: Count,
    path: Nullable(
      Type.Object(
        {
          transport: Transport,
          rtt_ms: Milliseconds,
          least_rtt_ms: Milliseconds,
          loss: Nullable(Loss),
          bytes_sent: Count,
          bytes_retransmitted: Count,
          retransmissions: Count,
          congestion_control: Nullable(
            Type.String({ description: 'Null over KCP, which has its own congestion control.' }),
          ),
        },
        strict,
      ),
      {
        description:
          "Statistics of the carrier connection in this host's sending direction, since it was opened. Over KCP the figures " +
          'cover all connections to the peer.',
      },
    ),
  },
  strict,
);

export const Flows = Type.Object({ service_id: Type.String(), flows: Type.Array(FlowNow) }, strict);
