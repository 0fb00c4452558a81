import { Type } from 'typebox';
import { MAX_REASON } from './change.ts';
import { HashField, PeerIdField, TimestampField } from './fields.ts';

const strict = { additionalProperties: false } as const;
const Seq = Type.Integer({ minimum: 1 });

export const MAX_ABANDONED = 64;
/** UTF-16 units of a dropped change's sentence. With its reason the event stays below the 8 KiB of a limited member. */
export const MAX_CHANGE_TEXT = 1_000;

/** The origin ended a fork of its own history. `history.change_dropped` events follow in the same transaction. */
export const HistoryRewound = Type.Object(
  {
    /** `host`: the origin dropped the version that it held. `members`: it kept that version, and other hosts drop theirs. */
    dropped_by: Type.Union([Type.Literal('host'), Type.Literal('members')]),
    /** The number of dropped changes. Very long lists are recorded only in part. */
    changes: Type.Integer({ minimum: 0 }),
    /** The time of the command. The event is written once the host accepts changes again. */
    at: TimestampField,
    reason: Type.Optional(Type.String({ maxLength: MAX_REASON })),
    /** The first event of each dropped history. */
    abandons: Type.Array(Type.Object({ seq: Seq, hash: HashField }, strict), {
      minItems: 1,
      maxItems: MAX_ABANDONED,
    }),
  },
  strict,
);

export const DroppedChange = Type.Object(
  {
    text: Type.String({ maxLength: MAX_CHANGE_TEXT }),
    time: TimestampField,
    actor: Type.String({ maxLength: 200, description: "The name of the change's author." }),
    reason: Type.Optional(Type.String({ maxLength: MAX_REASON })),
    repeated: Type.Boolean({
      description: 'The change revokes a permission, so the rewind applies it again.',
    }),
    type: Type.String({ maxLength: 100 }),
    entity: Type.String({ maxLength: 100 }),
    seq: Seq,
    hash: HashField,
  },
  strict,
);

/** The log continues without the events of `origin` from `from_seq` on, and without the local events after `position`. */
export const LogRewound = Type.Object(
  {
    origin: PeerIdField,
    from_seq: Seq,
    position: Type.Integer({ minimum: 0 }),
    /** When the first dropped event had entered the log. */
    since: TimestampField,
  },
  strict,
);
