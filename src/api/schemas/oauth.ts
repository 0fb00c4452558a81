import { Type } from 'typebox';
import { PeerIdField } from '../../../events/catalogue/fields.ts';
import { ErrorAnswer, strict, Time } from './fields.ts';

export const TokenBody = Type.Object({
  grant_type: Type.String({ maxLength: 100 }),
  client_id: Type.Optional(Type.String({ maxLength: 100 })),
  client_secret: Type.Optional(Type.String({ maxLength: 200 })),
  scope: Type.Optional(Type.String({ maxLength: 1_000 })),
});
export const TokenAnswer = Type.Object(
  {
    access_token: Type.String(),
    token_type: Type.Literal('Bearer'),
    expires_in: Type.Integer(),
    scope: Type.String(),
  },
  strict,
);
export const ConsoleLink = Type.Object(
  {
    secret: Type.String({ description: 'Open `/console#/map?secret=SECRET` on the same agent.' }),
    scopes: Type.Array(Type.String()),
    expires_at: Time,
  },
  strict,
);
export const TokenError = Type.Object(
  {
    ...ErrorAnswer.properties,
    error: Type.Enum(
      [
        'invalid_request',
        'invalid_client',
        'unauthorized_client',
        'unsupported_grant_type',
        'invalid_scope',
        'server_error',
        'temporarily_unavailable',
      ],
      { type: 'string' },
    ),
    error_description: ErrorAnswer.properties.error,
  },
  strict,
);
export const KeySet = Type.Object(
  {
    keys: Type.Array(
      Type.Object(
        {
          kty: Type.Literal('OKP'),
          crv: Type.Literal('Ed25519'),
          x: Type.String(),
          kid: PeerIdField,
          alg: Type.Literal('EdDSA'),
          use: Type.Literal('sig'),
        },
        strict,
      ),
    ),
  },
  strict,
);
const Texts = Type.Array(Type.String());
export const ServerMetadata = Type.Object(
  {
    issuer: Type.String({ description: 'The URL of this API.' }),
    access_token_issuer: Type.With(PeerIdField, {
      description: 'The `iss` of the tokens that this peer signs.',
    }),
    token_endpoint: Type.String(),
    jwks_uri: Type.String(),
    grant_types_supported: Texts,
    response_types_supported: Texts,
    subject_types_supported: Texts,
    token_endpoint_auth_methods_supported: Texts,
    id_token_signing_alg_values_supported: Texts,
    scopes_supported: Texts,
  },
  strict,
);
