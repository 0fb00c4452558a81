import { Type } from 'typebox';
import { ClientIdField, LicenseIdField, NameField } from './fields.ts';

/** `sha256:` + base64url. The secret has 256 random bits, so a fast hash loses nothing (NIST SP 800-63B 5.1.1.2 is for passwords). */
const SecretHash = Type.String({ pattern: '^sha256:[A-Za-z0-9_-]{43}$' });
const ReleasedScope = Type.Union([
  Type.Literal('admin'),
  Type.Literal('peers.read'),
  Type.Literal('peers.write'),
  Type.Literal('services.read'),
  Type.Literal('services.write'),
  Type.Literal('credentials.read'),
  Type.Literal('credentials.write'),
]);
export const Scope = Type.Union([
  ...ReleasedScope.anyOf,
  Type.Literal('audit.read'),
  Type.Literal('history.read'),
  Type.Literal('cluster.sync'),
]);

export const Credential = Type.Object(
  {
    client_id: ClientIdField,
    secret_hash: SecretHash,
    scopes: Type.Array(ReleasedScope, { minItems: 1, maxItems: 7 }),
    license_id: LicenseIdField,
    /** True for the one made at bootstrap, the shared credential of the cluster. */
    shared: Type.Boolean(),
  },
  { additionalProperties: false },
);

/**
 * Takes the place of `credential.created` when a scope is newer than that type. The scopes are open texts: an agent ignores those
 * that it does not know.
 */
export const CredentialIssued = Type.Object(
  {
    client_id: ClientIdField,
    secret_hash: SecretHash,
    scopes: Type.Array(Type.String({ pattern: '^[a-z][a-z._]{0,59}$' }), { minItems: 1, maxItems: 64 }),
    license_id: LicenseIdField,
  },
  { additionalProperties: false },
);

export const CredentialRotated = Type.Object(
  {
    secret_hash: SecretHash,
    /** Milliseconds since the epoch until which the previous secret is still taken. */
    previous_valid_until_ms: Type.Integer({ minimum: 0 }),
  },
  { additionalProperties: false },
);

export const CredentialNamed = Type.Object({ name: NameField }, { additionalProperties: false });
export const CredentialRevoked = Type.Object({}, { additionalProperties: false });
export const CredentialUsed = Type.Object({ client_id: ClientIdField }, { additionalProperties: false });

export const TokenRevoked = Type.Object(
  {
    /** The claim `jti`, which is no secret. */
    token_id: Type.String({ maxLength: 60 }),
    expires_at_ms: Type.Integer({ minimum: 0 }),
    reason: Type.String({ maxLength: 60, examples: ['signed out', 'sent in plain HTTP'] }),
  },
  { additionalProperties: false },
);

const Attempts = Type.Integer({
  minimum: 1,
  description: 'The number of attempts, including earlier ones that were not recorded separately.',
});

/** `path` has ids and numbers only: any other parameter appears as its name, because it may be a mistyped secret. */
export const CredentialRefused = Type.Object(
  {
    method: Type.String({ maxLength: 10 }),
    path: Type.String({ maxLength: 500 }),
    code: Type.String({ maxLength: 60 }),
    attempts: Attempts,
  },
  { additionalProperties: false },
);

export const CredentialSignInFailed = Type.Object(
  { reason: Type.String({ maxLength: 60, examples: ['wrong secret', 'revoked'] }), attempts: Attempts },
  { additionalProperties: false },
);
