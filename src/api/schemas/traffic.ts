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
  description: 'Connections that lost their link and wait for another.',
});
const Resumed = Type.Integer({ minimum: 0, description: 'Times a connection continued on another link.' });
const NotResumed = Type.Integer({
  minimum: 0,
  description: 'Connections that lost their link and were reset.',
});

export const Pace = Type.Object(
  {
    mbps: Type.Number({ minimum: 0, description: 'Payload of all protocols in the last 2 s.' }),
    limited_by: Type.Enum(LIMITS, {
      description: '`unknown`: on a local path, or beside an agent before 1.6, the figures may not tell.',
    }),
  },
  strict,
);

export const Throughput = Type.Object(
  { peer_id: Type.String({ description: 'The other end.' }), download: Pace, upload: Pace },
  { ...strict, description: 'A download runs from the exit to the entry.' },
);

export const LineFigures = Type.Object(
  {
    rate_mbps: Nullable(
      Type.Number({
        minimum: 0,
        description: "Arctic's share of the line, headers included. Null before the first transfer.",
      }),
    ),
    limit_found: Type.Boolean({ description: 'False while `rate_mbps` is only a lower bound.' }),
    base_rtt_ms: Type.Number({ minimum: 0, description: 'The round trip without queues.' }),
    queue_ms: Nullable(Type.Number({ minimum: 0, description: 'Null when the figures are older than 3 s.' })),
    own_loss_percent: Nullable(
      Type.Number({ minimum: 0, description: 'Lost at any load. Null until enough packets were sent.' }),
    ),
    congestion_loss_percent: Nullable(
      Type.Number({ minimum: 0, description: 'Lost because the line was full. Null like `queue_ms`.' }),
    ),
    full: Type.Boolean({ description: 'The line holds connections back now.' }),
    shared: Type.Boolean({ description: 'Other traffic keeps a queue on the line now.' }),
    cpu_bound: Type.Boolean({ description: 'A relay thread of the sending host is saturated now.' }),
    age_ms: Type.Number({ minimum: 0, description: 'Since the figures were measured.' }),
  },
  strict,
);

export const LineNow = Type.Object(
  { out: Nullable(LineFigures), in: Nullable(LineFigures) },
  {
    ...strict,
    description:
      'The model of the line from the asked host to the peer (`out`) and back (`in`). A peer before 1.6 reports no `in`.',
  },
);

export const Resumption = Type.Object(
  {
    waiting: Waiting,
    resumed: Resumed,
    not_resumed: NotResumed,
    retained_bytes: Type.Integer({
      minimum: 0,
      description: 'Sent, and kept until the peer acknowledges them.',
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
    bytes_out: Type.Integer({ description: 'Written to them.' }),
    refused: Count,
    failed: Count,
    timed_out: Nullable(Count),
    reused: Nullable(Type.Integer({ description: 'Connections on a link that had carried one before.' })),
    limiter_waits: Nullable(Count),
    limiter_wait_ms: Nullable(Milliseconds),
    opened: Nullable(Type.Integer({ minimum: 0, description: 'Connections whose destination answered.' })),
    mean_open_ms: Nullable(
      Type.Number({ description: 'Until the destination was connected; null before the first.' }),
    ),
    waiting: Type.Optional(Waiting),
    resumed: Type.Optional(Resumed),
    not_resumed: Type.Optional(NotResumed),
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
      description: 'Warm and without a connection; over KCP none is needed.',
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
    lost: Type.Integer({ minimum: 0, description: 'Datagrams the peer sent that did not come.' }),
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
    implementation: Type.Union([Type.Literal('native'), Type.Literal('typescript')], {
      description: 'Always `native`; only agents before 1.5.0 can answer `typescript`.',
    }),
    services: Type.Array(SidesTraffic),
    links: Type.Array(LinksTraffic),
    tunnels: Type.Array(TunnelNow),
    resumption: Type.Optional(Resumption),
    lines: Type.Optional(Type.Array(Type.Object({ peer_id: Type.String(), ...LineNow.properties }, strict))),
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
      Type.Literal('waiting', { description: 'For a link to the peer.' }),
      Type.Literal('connecting', { description: 'To the destination.' }),
      Type.Literal('open'),
      Type.Literal('closing', { description: 'One direction has ended.' }),
    ]),
    age_ms: Milliseconds,
    bytes_in: Count,
    bytes_out: Count,
    open_ms: Nullable(Milliseconds),
    reused: Type.Boolean({ description: 'Its link had carried a connection before.' }),
    limiter_waits: Count,
    limiter_wait_ms: Milliseconds,
    waiting_ms: Type.Optional(
      Nullable(
        Type.Number({ minimum: 0, description: 'Since it lost its link; null unless it waits to resume.' }),
      ),
    ),
    resumed: Type.Optional(Resumed),
    resumable: Type.Optional(
      Type.Boolean({ description: 'It would outlive its link now, as far as this host knows.' }),
    ),
    retained_bytes: Type.Optional(Count),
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
          congestion_control: Nullable(Type.String({ description: 'Null over KCP, which has its own.' })),
        },
        strict,
      ),
      {
        description:
          "The connection's link in this host's sending direction, since the link was opened. Over KCP the figures " +
          'cover all connections to the peer.',
      },
    ),
  },
  strict,
);

export const Flows = Type.Object({ service_id: Type.String(), flows: Type.Array(FlowNow) }, strict);
