import { Type } from 'typebox';
import {
  ClusterIdField,
  CustomerIdField,
  LicenseIdField,
  PeerIdField,
  PublicKeyField,
} from '../../../events/catalogue/fields.ts';
import { LicenseState } from '../../../events/catalogue/license.ts';
import { DroppedChange } from '../../../events/catalogue/rewind.ts';
import { About } from '../../vocabulary/about.ts';
import { RIGHTS } from '../../vocabulary/remedy.ts';
import { Nullable, strict, Time } from './fields.ts';
import { OverUplinks, Peer } from './peers.ts';
import { Resumption } from './traffic.ts';

export const ClusterIdentity = Type.Object(
  {
    peer_id: PeerIdField,
    public_key: PublicKeyField,
    license_id: LicenseIdField,
    cluster_id: ClusterIdField,
    version: Type.String(),
    certificate_signature: Type.Optional(
      Type.String({
        description:
          "Ed25519 signature by `public_key`, in base64, of the text `arctic v1 api certificate`, a newline, and the SHA-256 fingerprint of the API's certificate.",
      }),
    ),
  },
  strict,
);
const PeerStatus = Type.Object(
  {
    ...Peer.properties,
    ...OverUplinks,
    membership: Type.String(),
    unrelated: Type.Boolean({
      description:
        'True for a branch that shares no service with the queried agent. The agent does not record its outages.',
    }),
    reason_code: Nullable(Type.String(), {
      description: 'The stable code of `reason`, such as `timeout` or `stopped`.',
    }),
    lag: Type.Integer({
      minimum: 0,
      description: 'Events that the peer lacked at its last report.',
    }),
    log_head: Nullable(Type.Integer()),
    projection_digest: Nullable(Type.String()),
    clock_skew_ms: Nullable(Type.Number()),
    changes_held_until: Nullable(Time, {
      description:
        "The peer's newest changes have future timestamps; the queried agent applies them at this time.",
    }),
  },
  strict,
);
export const Lock = Type.Object(
  {
    fence: Type.Integer({ minimum: 1 }),
    holder: Type.String(),
    purpose: Type.String(),
    expires_at: Time,
    peer_id: PeerIdField,
  },
  strict,
);
export const LockAnswer = Type.Object({ locked: Type.Boolean(), lock: Nullable(Lock) }, strict);
export const AcquireLockBody = Type.Object(
  {
    purpose: Type.Optional(
      Type.String({ minLength: 1, maxLength: 200, pattern: '^[^\\u0000-\\u001f\\u007f]+$' }),
    ),
    holder: Type.Optional(
      Type.String({ minLength: 1, maxLength: 200, pattern: '^[^\\u0000-\\u001f\\u007f]+$' }),
    ),
    ttl_seconds: Type.Optional(Type.Integer({ minimum: 5, maximum: 3_600 })),
  },
  strict,
);
export const RemedyStep = Type.Object(
  {
    text: Type.String(),
    command: Nullable(Type.String({ description: 'A shell command. Words in capitals are placeholders.' })),
    host: Nullable(
      Type.String({
        description: 'The host on which to take the step. Null means the host that reports the problem.',
      }),
    ),
    right: Type.Enum(RIGHTS),
  },
  strict,
);
export const HealthCondition = Type.Object(
  {
    code: Type.String(),
    severity: Type.Union([Type.Literal('critical'), Type.Literal('warning'), Type.Literal('info')]),
    area: Type.String(),
    subject: Nullable(Type.String()),
    about: Nullable(About, { description: 'Null unless the subject is a peer, a service or a site.' }),
    text: Type.String({ description: 'The problem.' }),
    remedy: Type.String({ description: 'All steps of the fix as one string.' }),
    steps: Type.Array(RemedyStep),
  },
  strict,
);
/** Other parameters are ignored, as they were before this one existed. */
export const ClusterStatusQuery = Type.Object({
  brief: Type.Optional(Type.Boolean({ description: 'List only this host and the unreachable peers.' })),
});
export const ClusterStatus = Type.Object(
  {
    cluster_id: ClusterIdField,
    customer_id: CustomerIdField,
    name: Nullable(Type.String()),
    description: Nullable(Type.String()),
    created_at: Time,
    peer_id: PeerIdField,
    version: Type.String(),
    license_state: LicenseState,
    log_head: Type.Integer({ minimum: 0 }),
    projection_digest: Type.String(),
    lock: Nullable(Lock),
    joining_through: Type.Optional(
      Type.String({
        description: 'Present while this host is joining: the id of the member whose log it waits for.',
      }),
    ),
    conditions: Type.Array(HealthCondition, { description: 'Active health conditions, most severe first.' }),
    peers: Type.Array(PeerStatus),
    resumption: Resumption,
  },
  strict,
);
export const InitBody = Type.Object({ force: Type.Optional(Type.Boolean()) }, strict);
export const InitAnswer = Type.Object({ cluster_id: ClusterIdField, initialised: Type.Boolean() }, strict);
export const Triggered = Type.Object({ triggered: Type.Literal(true) }, strict);
export const Resumed = Type.Object(
  { resumed: Type.Boolean({ description: 'False: the host was not waiting for a member.' }) },
  strict,
);
export const RewindQuery = Type.Object(
  {
    members: Type.Optional(
      Type.Boolean({
        description: "Keep this host's history, and drop the history that the other members hold.",
      }),
    ),
    repeat: Type.Optional(
      Type.Boolean({
        description: 'Apply the dropped removals, role limits, and revocations again. The default is true.',
      }),
    ),
  },
  strict,
);
export const RewindBody = Type.Object(
  {
    ...RewindQuery.properties,
    approved: Type.Optional(
      Type.String({
        maxLength: 64,
        description: 'The `digest` of a plan. The rewind fails if the changes to drop differ from that plan.',
      }),
    ),
  },
  strict,
);
export const RewindPlan = Type.Object(
  {
    from_seq: Type.Union([Type.Integer({ minimum: 1 }), Type.Null()], {
      description: 'The number of the first dropped event. Null: the host knows no second history.',
    }),
    changes: Type.Array(DroppedChange, { description: 'All dropped changes, oldest first.' }),
    holders: Type.Array(Type.String(), {
      description: 'The names of the hosts that hold the other history.',
    }),
    incomplete: Type.Array(Type.String(), {
      description: 'The hosts with the other history that have not sent all dropped changes yet.',
    }),
    digest: Type.String(),
  },
  strict,
);
export const Rewound = Type.Object(
  {
    ...RewindPlan.properties,
    aside: Type.Union([Type.String(), Type.Null()], {
      description: 'The directory in which the current log is saved. Null if this host drops nothing.',
    }),
    dropped: Type.Array(Type.String(), {
      description: 'Descriptions of the first 100 events that this host drops.',
    }),
    unlisted: Type.Integer({ minimum: 0, description: 'The number of further dropped events.' }),
  },
  strict,
);
