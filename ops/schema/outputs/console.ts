import { Type } from 'typebox';

export const SIGN_IN_LINK = Type.Object(
  { url: Type.String(), scopes: Type.Array(Type.String()), expires_at: Type.String() },
  { additionalProperties: false },
);
