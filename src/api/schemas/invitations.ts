import { Type } from 'typebox';
import {
  ClientIdField,
  InvitationIdField,
  PeerIdField,
  PublicKeyField,
} from '../../../events/catalogue/fields.ts';
import { HostClaims, UsesField } from '../../../events/catalogue/invitation.ts';
import { MAX_DAYS } from '../../vocabulary/invitations.ts';
import { Nullable, Reach, RoleField, strict, Time } from './fields.ts';
import { AdmissionTerms } from './peers.ts';
import { SiteName } from './sites.ts';

export const Admission = Type.Object(
  {
    invitation_required: Type.Boolean({
      description: 'False: this host is unclaimed, so any cluster that has the license can add it.',
    }),
  },
  strict,
);
export const Invitation = Type.Object(
  {
    id: InvitationIdField,
    state: Type.Union([
      Type.Literal('valid'),
      Type.Literal('used'),
      Type.Literal('revoked'),
      Type.Literal('expired'),
    ]),
    issued_by: PeerIdField,
    client_id: Nullable(ClientIdField, {
      description: 'The credential that created the invitation. Null for the recovery token.',
    }),
    client_name: Nullable(Type.String()),
    role: RoleField,
    reach: Reach,
    client_networks: AdmissionTerms.client_networks,
    site: Type.Optional(
      Type.Union([SiteName, Type.Literal(true)], {
        description: 'The host becomes a gateway of this site, or with true of a new one.',
      }),
    ),
    replaces: Nullable(PeerIdField, { description: 'The peer that the invited host replaces.' }),
    standby_hub: Type.Optional(
      Type.Literal(true, { description: "The host's site becomes the standby hub." }),
    ),
    uses: Type.Optional(
      Type.With(UsesField, { description: 'Of a shared invitation: how many hosts can be admitted.' }),
    ),
    admitted: Type.Optional(
      Type.Integer({ minimum: 0, description: 'Of a shared invitation: how many hosts were admitted.' }),
    ),
    shared_id: Type.Optional(
      Type.With(InvitationIdField, {
        description: 'It admits a host that has waited with this shared invitation.',
      }),
    ),
    used_by: Nullable(PeerIdField),
    created_at: Time,
    expires_at: Time,
  },
  strict,
);
export const NewInvitation = Type.Object(
  {
    ...Invitation.properties,
    token: Type.String({
      description: 'SECRET@HOST:PORT, for `arctic setup --join`. It is shown only once.',
    }),
  },
  strict,
);
export const CreateInvitationBody = Type.Object(
  {
    ...AdmissionTerms,
    site: Type.Optional(
      Type.Union([Type.Boolean(), SiteName], {
        description:
          'The site that gets the host as a gateway. True lets the host create a site, and is the default while sites are connected, unless `reach` or `replaces` is given. The gateway of a branch is a limited member by default.',
      }),
    ),
    standby_hub: Type.Optional(
      Type.Boolean({ description: 'The host becomes a full member, and its site the standby hub.' }),
    ),
    uses: Type.Optional(
      Type.With(UsesField, {
        description:
          'Shares the invitation among so many hosts. Each waits until an operator admits it, so the invitation can have no other terms.',
      }),
    ),
    ttl_seconds: Type.Optional(
      Type.Integer({
        minimum: 1,
        maximum: MAX_DAYS.shared * 86_400,
        description: `Default: one day. At most ${MAX_DAYS.single} days without \`uses\`.`,
      }),
    ),
  },
  strict,
);
export const InvitationParams = Type.Object({ id: InvitationIdField }, strict);

const HostId = Type.String({ pattern: '^[0-9a-f]{8}$', examples: ['3fa85f64'] });
export const WaitingHost = Type.Object(
  {
    id: HostId,
    address: Type.String({
      description: 'The IP address that the member sees. The host states the other fields itself.',
    }),
    ...HostClaims,
    shared_id: InvitationIdField,
    since: Time,
  },
  strict,
);
export const WaitingHostParams = Type.Object({ id: HostId }, strict);
export const AdmitHostBody = Type.Object(
  {
    site: SiteName,
    replaces: Type.Optional(
      Type.With(PeerIdField, { description: 'The gateway of that site whose place the host takes.' }),
    ),
  },
  strict,
);

const ExchangeKey = Type.String({ pattern: '^[A-Za-z0-9+/]{43}=$', description: 'X25519, in base64.' });
export const WelcomeKey = Type.Object(
  {
    public_key: PublicKeyField,
    exchange_key: ExchangeKey,
    signature: Type.String({ description: "The signature of `exchange_key`, made with the peer's key." }),
  },
  strict,
);
export const WelcomeBody = Type.Object(
  {
    exchange_key: ExchangeKey,
    sealed: Type.String({ maxLength: 200, description: "The invitation's secret, encrypted." }),
    host: Type.Optional(
      Type.String({
        maxLength: 800,
        description: 'With a shared invitation: what the host says about itself, encrypted.',
      }),
    ),
  },
  strict,
);
export const SealedWelcome = Type.Object(
  { sealed: Type.String({ description: 'The license and the trust roots, encrypted.' }) },
  strict,
);
