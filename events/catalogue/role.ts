import { Type } from 'typebox';
import { CidrField, EventIdField, PublicKeyField } from './fields.ts';

const strict = { additionalProperties: false } as const;

export const MOST_IN_REACH = 64;
export const MOST_UNDONE = 1_000;

/** The networks to which the operator of a limited member may route. */
export const ReachField = Type.Array(CidrField, { maxItems: MOST_IN_REACH });
const LastSeq = Type.Integer({ minimum: 0 });

/** The entity is the peer. It is limited from its event `last_seq + 1` on. A later event of this type replaces the reach. */
export const PeerLimited = Type.Object(
  {
    last_seq: LastSeq,
    reach: ReachField,
    /** Written with an admission: the peer's own signature that it came with an invitation of the origin (roles/consent.ts). */
    consent: Type.Optional(
      Type.Object(
        { public_key: PublicKeyField, signature: Type.String({ pattern: '^[A-Za-z0-9+/]{86}==$' }) },
        strict,
      ),
    ),
  },
  strict,
);

/** The peer is full from its event `last_seq + 1` on. A `peer.limited` that is not named stays in force, so no clock decides. */
export const PeerRaised = Type.Object(
  { last_seq: LastSeq, undoes: Type.Array(EventIdField, { minItems: 1, maxItems: MOST_UNDONE }) },
  strict,
);

/** Written by the peer itself. It proves that the peer knew of its limit when it signed its later events. */
export const PeerLimitAccepted = Type.Object({ limit: EventIdField }, strict);

/** Written beside `invitation.created`. */
export const InvitationLimited = Type.Object({ reach: ReachField }, strict);

/** Of a peer, or beside `invitation.created` of the host that it admits. A limited member cannot write its own. */
export const ClientNetworksSet = Type.Object({ client_networks: ReachField }, strict);
