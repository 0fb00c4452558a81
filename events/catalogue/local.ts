import { Type } from 'typebox';
import { AddressField, EventIdField, PeerIdField, TimestampField, UplinkField } from './fields.ts';

const strict = { additionalProperties: false } as const;
const Reconciler = Type.Union([
  Type.Literal('network'),
  Type.Literal('firewall'),
  Type.Literal('tproxy'),
  Type.Literal('iptun'),
]);
const Reason = Type.String({ maxLength: 2_000 });
const Digest = Type.String({ pattern: '^[0-9a-f]{64}$' });

export const AgentStarted = Type.Object(
  {
    version: Type.String({ maxLength: 40 }),
    node: Type.String({ maxLength: 40 }),
    kernel: Type.String({ maxLength: 100 }),
  },
  strict,
);
/** The variables that are set, by name. */
const Settings = Type.Record(
  Type.String({ pattern: '^[A-Z][A-Z0-9_]*$' }),
  Type.String({ maxLength: 2_000 }),
  strict,
);
/** Follows `agent.started` in its transaction. `previous` is null in the first such event of a log. */
export const AgentConfigured = Type.Object(
  { settings: Settings, previous: Type.Union([Settings, Type.Null()]) },
  strict,
);
export const AgentStopped = Type.Object({ reason: Reason }, strict);
/** Follows `agent.started` in its transaction. */
export const AgentCrashed = Type.Object({ last_alive_at: TimestampField }, strict);
/** The agent did not run for this long before the event. */
export const AgentPaused = Type.Object({ pause_ms: Type.Integer({ minimum: 1 }) }, strict);
/** `step_ms` is negative if the clock went back. `after`: the last position that the clock dated before the step. */
export const ClockStepped = Type.Object(
  { step_ms: Type.Integer(), after: Type.Integer({ minimum: 0 }) },
  strict,
);
/** Follows `agent.crashed` in its transaction. */
export const HostReset = Type.Object({}, strict);
export const GuardLifted = Type.Object({}, strict);
/** `since`: the first write that failed. The events that waited follow, dated too late. */
export const LogStalled = Type.Object({ since: TimestampField }, strict);
/** `position`: the last event of the backup. Local events between the backup and this event are lost. */
export const LogRestored = Type.Object(
  { backup_created_at: TimestampField, position: Type.Integer({ minimum: 0 }) },
  strict,
);
/** A witness holds a checkpoint that this host signed over local events which its log does not have. */
export const LogLost = Type.Object(
  {
    /** A restore or a rewind has dropped them, and its `log.restored` or `log.rewound` follows the kept events. */
    restored: Type.Boolean(),
    /** The number of the last local event before the loss, and how many are lost at least. */
    kept: Type.Integer({ minimum: 0 }),
    count: Type.Integer({ minimum: 1 }),
    /** The lost events lie between these times. Null: the log has other events in their place, from an unknown time on. */
    from: Type.Union([TimestampField, Type.Null()]),
    until: TimestampField,
    witness: PeerIdField,
    witnessed_at: TimestampField,
    /** The checkpoint with this host's signature, which is the evidence. */
    note: Type.String({ maxLength: 4_096 }),
  },
  strict,
);
/** Null: the host had no peers, or the actor declared that none is left. */
export const LogResumed = Type.Object({ caught_up_with: Type.Union([PeerIdField, Type.Null()]) }, strict);
export const HandshakeSucceeded = Type.Object(
  { peer_id: PeerIdField, address: AddressField, initiator: Type.Boolean() },
  strict,
);
export const HandshakeFailed = Type.Object(
  {
    peer_id: Type.Union([PeerIdField, Type.Null()]),
    address: Type.Union([AddressField, Type.Null()]),
    reason: Reason,
  },
  strict,
);
export const PeerUnreachable = Type.Object({ peer_id: PeerIdField, reason: Reason }, strict);
export const PeerReachable = Type.Object({ peer_id: PeerIdField }, strict);
const Age = Type.Integer({ minimum: 0 });
/** The ages are those at the time of the event. The peer's last packet arrived at the first, and probes had failed by the second. */
export const SilenceBegan = Type.Object({ heard_ago_ms: Age, noticed_ago_ms: Age }, strict);
export const SilenceEnded = Type.Object({ ...SilenceBegan.properties, ended_ago_ms: Age }, strict);
/** Of a peer, which is the entity. */
export const TunnelPassedBy = Type.Object({}, strict);
export const TunnelResumed = Type.Object({}, strict);
export const ClockSkewDetected = Type.Object({ peer_id: PeerIdField, skew_ms: Type.Integer() }, strict);
export const OriginQuarantined = Type.Object(
  { origin: PeerIdField, seq: Type.Integer({ minimum: 1 }), first: EventIdField, second: EventIdField },
  strict,
);

const Root = Type.String({ pattern: '^[A-Za-z0-9+/]{43}=$' });
export const CheckpointInconsistent = Type.Object(
  {
    origin: PeerIdField,
    /** Number of its events the checkpoint is about. */
    size: Type.Integer({ minimum: 1 }),
    /** Merkle root over the events held here, and the one that was signed. */
    held: Root,
    offered: Root,
    /** The signed note, which is the evidence. */
    note: Type.String({ maxLength: 4_096 }),
  },
  strict,
);

/** One thing that differs, as a path into the desired state and both values in words. */
export const Difference = Type.Object(
  {
    item: Type.String({ maxLength: 300 }),
    desired: Type.Union([Type.String({ maxLength: 1_000 }), Type.Null()]),
    observed: Type.Union([Type.String({ maxLength: 1_000 }), Type.Null()]),
  },
  strict,
);

export const ReconcileApplied = Type.Object(
  {
    reconciler: Reconciler,
    digest: Digest,
    position: Type.Integer({ minimum: 0 }),
    changes: Type.Integer({ minimum: 0 }),
  },
  strict,
);
export const ReconcileFailed = Type.Object(
  { reconciler: Reconciler, reason: Reason, position: Type.Integer({ minimum: 0 }) },
  strict,
);
export const DriftFound = Type.Object(
  {
    reconciler: Reconciler,
    /** At most 50; `total` counts them all. */
    differences: Type.Array(Difference, { maxItems: 50 }),
    total: Type.Integer({ minimum: 1 }),
    pid: Type.Union([Type.Integer(), Type.Null()]),
    program: Type.Union([Type.String({ maxLength: 64 }), Type.Null()]),
  },
  strict,
);
export const DriftRepaired = Type.Object(
  { reconciler: Reconciler, digest: Digest, total: Type.Integer({ minimum: 1 }) },
  strict,
);
export const RecoveryUsed = Type.Object(
  { method: Type.String({ maxLength: 10 }), path: Type.String({ maxLength: 500 }) },
  strict,
);
export const AuditExported = Type.Object(
  {
    format: Type.Enum(['jsonl', 'csv', 'report', 'copy']),
    is_filtered: Type.Boolean(),
    without_license: Type.Boolean(),
  },
  strict,
);
export const AuditSealed = Type.Object({ sha256: Digest }, strict);

/** Null is the routing of a host without uplinks. */
const End = Type.Union([UplinkField, Type.Null()]);
const Paths = Type.Array(Type.Object({ uplink: End, peer_uplink: End }, strict), { maxItems: 25 });
export const FallbackField = Type.Union([Type.Literal('api_port'), Type.Literal('tunnel_link')], {
  description:
    '`api_port`: carrier connections use the API port. `tunnel_link`: the tunnel uses TCP instead of UDP.',
});
export const FallbackSwitched = Type.Object({ fallback: FallbackField }, strict);
/** `paths` have changed, and `carrying` have the traffic to the peer afterwards. */
export const PathsSwitched = Type.Object({ paths: Paths, reason: Reason, carrying: Paths }, strict);
