import { Type } from 'typebox';
import { EventIdField, PeerIdField } from './fields.ts';

const strict = { additionalProperties: false } as const;

export const AdmissionClosed = Type.Object({}, strict);

/** Names the `admission.closed` events that it undoes, so neither a race nor the log of a joining host can open a cluster. */
export const AdmissionOpened = Type.Object({ undoes: Type.Array(EventIdField, { minItems: 1 }) }, strict);

/** Only the origin of the event accepts the invitation, so a partition cannot use it twice. */
export const InvitationCreated = Type.Object(
  {
    secret_hash: Type.String({ pattern: '^sha256:[A-Za-z0-9_-]{43}$' }),
    /** Milliseconds since the epoch, at most the end of the year 9999. */
    expires_at_ms: Type.Integer({ minimum: 0, maximum: 253_402_300_799_999 }),
  },
  strict,
);

export const InvitationUsed = Type.Object({ peer_id: PeerIdField }, strict);

export const InvitationRevoked = Type.Object({}, strict);

/** Written beside `invitation.created`. The admission then also replaces that peer. */
export const InvitationReplaces = Type.Object({ peer_id: PeerIdField }, strict);
