import { Type } from 'typebox';
import { CidrField, EventIdField, InvitationIdField, PeerIdField, SiteIdField } from './fields.ts';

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

export const MAX_USES = 10_000;
export const UsesField = Type.Integer({ minimum: 1, maximum: MAX_USES });

/** Written beside `invitation.created`. The invitation then admits nobody itself: its hosts wait until an operator admits them. */
export const InvitationShared = Type.Object({ uses: UsesField }, strict);

export const MAX_HOST_ITEMS = 4;

/** What a waiting host says about itself. Nothing proves it, so the patterns leave no room for a sentence or a control character. */
export const HostClaims = {
  name: Type.String({ pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$' }),
  macs: Type.Array(Type.String({ pattern: '^([0-9a-f]{2}:){5}[0-9a-f]{2}$' }), { maxItems: MAX_HOST_ITEMS }),
  lans: Type.Array(Type.With(CidrField, { pattern: '^[0-9a-f.:]+/[0-9]{1,3}$' }), {
    maxItems: MAX_HOST_ITEMS,
  }),
};

/** Written beside the `invitation.created` whose secret only that host has. */
export const InvitationHostAdmitted = Type.Object(
  {
    shared_id: InvitationIdField,
    site_id: SiteIdField,
    /** The IP address that the member saw. */
    address: Type.String({ maxLength: 100 }),
    ...HostClaims,
  },
  strict,
);

/** Written beside `invitation.site_allowed`. The host's site becomes the standby hub. */
export const InvitationStandbyHubAllowed = Type.Object({}, strict);
