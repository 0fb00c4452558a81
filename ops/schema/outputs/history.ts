import { Type } from 'typebox';
import { EventIdField, PeerIdField, PublicKeyField } from '../../../events/catalogue/fields.ts';
import { LicenseDocument } from '../../../events/catalogue/license.ts';
import { Count, Nullable, oneOf, strict, Texts, Time } from './strict.ts';

export const LICENSE_DOCUMENT = LicenseDocument;

const Hash = Type.String({ pattern: '^[0-9a-f]{64}$' });
const Stream = oneOf('config', 'local');
const Seq = Type.Integer({ minimum: 1 });

/** `replay --verify --db FILE`: a fold from the first event against the one from the snapshot in the file. */
export const FOLD_VERIFIED = Type.Object(
  {
    matches: Type.Boolean(),
    position: Count,
    events: Count,
    live_digest: Type.String(),
    replayed_digest: Type.String(),
    differing: Texts,
    snapshot_position: Nullable(Count),
    problems: Texts,
  },
  strict,
);

/** `audit verify`. */
export const AUDITED = Type.Object(
  {
    sound: Type.Boolean({ description: 'Nothing at all is wrong.' }),
    faults: Type.Array(Type.Object({ line: Count, what: Type.String() }, strict), {
      description: 'At most a hundred.',
    }),
    fault_count: Count,
    report_rows: Type.Optional(
      Type.Integer({
        minimum: 0,
        description: 'With --against: rows of the report. The faults then name its lines.',
      }),
    ),
    report_complete: Type.Optional(
      Type.Boolean({ description: 'With --against: no row of a stated period is missing.' }),
    ),
    absent_rows: Type.Optional(
      Type.Array(Type.String(), {
        description: 'Events of the period whose lack is no fault; at most a hundred.',
      }),
    ),
    absent_count: Type.Optional(Count),
    late_count: Type.Optional(Count),
    unheard: Type.Optional(
      Type.Array(
        Type.Object({ peer_id: PeerIdField, name: Type.String(), last_heard_at: Nullable(Time) }, strict),
      ),
    ),
    losses: Type.Optional(
      Type.Array(
        Type.Object(
          { position: Count, restored: Type.Boolean(), count: Count, from: Nullable(Time), until: Time },
          strict,
        ),
        { description: 'Local events that the exporter has lost: at least `count`, between the two times.' },
      ),
    ),
    fixed_until: Type.Optional(Nullable(Time)),
    witnesses: Type.Optional(
      Type.Array(Type.Object({ peer_id: PeerIdField, since: Time, fixed_until: Time }, strict)),
    ),
    lines: Count,
    events: Count,
    context: Count,
    left_out: Count,
    signatures: Count,
    exporter: Nullable(PeerIdField),
    exported_at: Nullable(Time),
    filter: Nullable(
      Type.Object(
        {
          since: Nullable(Type.String()),
          until: Nullable(Type.String()),
          types: Nullable(Texts),
          actor: Nullable(Type.String()),
          without_license: Type.Optional(Type.Literal(true)),
          continued: Type.Optional(Type.Literal(true)),
        },
        strict,
      ),
    ),
    sealed: Type.Boolean(),
    changes_recomputed: Type.Boolean(),
    chains: Type.Array(
      Type.Object(
        { origin: PeerIdField, stream: Stream, first_seq: Seq, last_seq: Seq, last_hash: Hash },
        strict,
      ),
    ),
    keys: Type.Array(
      Type.Object(
        {
          origin: PeerIdField,
          public_key: PublicKeyField,
          trust: oneOf('pinned', 'admitted', 'exporter', 'unvouched'),
          contradicted_by: Type.Array(PeerIdField),
        },
        strict,
      ),
    ),
  },
  strict,
);

/** `log verify`: of the newest events, of every event, or what is wrong with one. */
export const LOG_VERIFIED = Type.Union([
  Type.Object(
    {
      path: Type.String(),
      peer_id: PeerIdField,
      scope: Type.Literal('tail'),
      ok: Type.Literal(true),
      events: Count,
    },
    strict,
  ),
  Type.Object(
    {
      path: Type.String(),
      peer_id: PeerIdField,
      scope: Type.Literal('full'),
      ok: Type.Literal(true),
      events: Count,
      transactions: Count,
      checkpoints: Count,
      chains: Type.Array(Type.Object({ origin: PeerIdField, stream: Stream, seq: Seq, hash: Hash }, strict)),
      key_conflicts: Type.Array(
        Type.Object({ peer_id: PeerIdField, position: Count, public_key: PublicKeyField }, strict),
      ),
    },
    strict,
  ),
  Type.Object(
    {
      path: Type.String(),
      scope: Type.Literal('full'),
      ok: Type.Literal(false),
      position: Nullable(Count),
      id: Nullable(EventIdField),
      origin: Nullable(Type.String()),
      stream: Nullable(Type.String()),
      seq: Nullable(Count),
      reason: Type.String(),
    },
    strict,
  ),
]);

/** `license root create`. */
export const LICENSE_ROOT = Type.Object(
  {
    root_key: Type.String({ description: 'File with the private key.' }),
    root_pub: Type.String({ description: 'File for trust-roots/ of every host.' }),
    public_key: PublicKeyField,
  },
  strict,
);
/** `license status` of an agent that the configuration has no credentials for. */
export const FOREIGN_LICENSE = Type.Object({ license_id: Type.String(), cluster_id: Type.String() }, strict);

/** `audit verify` with several files. */
export const AUDITED_SERIES = Type.Object(
  {
    sound: Type.Boolean({ description: 'Each file verifies, and the series has no gap and no overlap.' }),
    series_faults: Texts,
    series_notes: Texts,
    files: Type.Array(Type.Object({ file: Type.String(), ...AUDITED.properties }, strict), {
      description: 'Oldest first.',
    }),
  },
  strict,
);

const COPIED = {
  copied_by: Nullable(
    Type.String({ description: "The full member whose copy stands in for this peer's history." }),
  ),
  copied_until: Nullable(Time),
};

/** `audit verify` for the file of `audit export --all`. */
export const AUDITED_BUNDLE = Type.Object(
  {
    sound: Type.Boolean({ description: 'Nothing is wrong. Members may still be missing.' }),
    complete: Type.Boolean({ description: 'The bundle is sound, and no member is missing.' }),
    bundle_faults: Texts,
    collector: Nullable(PeerIdField),
    collector_key: Nullable(PublicKeyField),
    sealed_at: Nullable(Time),
    requested_by: Nullable(Type.String()),
    since: Nullable(Time),
    until: Nullable(Time),
    members: Type.Array(
      Type.Object(
        {
          peer_id: PeerIdField,
          name: Type.String(),
          file: Nullable(Type.String()),
          missing: Nullable(Type.String({ description: 'Why the bundle lacks this member.' })),
          events: Count,
          exported_at: Nullable(Time),
          countersigned_until: Nullable(Time),
          witnesses: Texts,
          losses: AUDITED.properties.losses,
          ...COPIED,
        },
        strict,
      ),
      { description: 'Empty if the archive or its seal has a fault.' },
    ),
    former: Type.Array(
      Type.Object({ peer_id: PeerIdField, name: Type.String(), left_at: Nullable(Time), ...COPIED }, strict),
    ),
    lacking: Type.Array(
      Type.Object(
        { peer_id: PeerIdField, name: Type.String(), from: Time, until: Time, reason: Type.String() },
        strict,
      ),
      { description: "The parts of the report's period for which the bundle has no record of a member." },
    ),
    redated: Type.Array(
      Type.Object(
        { peer_id: PeerIdField, name: Type.String(), events: Count, from: Time, until: Time },
        strict,
      ),
      { description: "The members that have changed the times of events in the report's period." },
    ),
    written_by: Nullable(Type.String({ description: 'The version of Arctic that computed the report.' })),
    report_check: Nullable(
      Type.Enum(['exact', 'figures', 'rows'], {
        description:
          'The comparison of the report with the histories: every byte, all but the sentences of an older release, or the rows of a bundle of 1.9.',
      }),
    ),
    warnings: Texts,
    continues: Nullable(
      Type.Object(
        {
          file: Type.String(),
          sealed_at: Time,
          members: Type.With(Texts, { description: 'The members whose history continues the earlier one.' }),
          broken: Type.With(Texts, { description: 'The others. `warnings` has the reason for each.' }),
        },
        {
          ...strict,
          description: 'The earlier bundle of `--against`, unless the comparison has found a fault.',
        },
      ),
    ),
  },
  strict,
);
