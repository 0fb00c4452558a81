import { Type } from 'typebox';
import { ClientIdField, ClusterIdField } from '../../../events/catalogue/fields.ts';
import { strict } from './strict.ts';

const login = { cluster_id: ClusterIdField, client_id: ClientIdField };

export const LOGGED_IN = Type.Object(
  {
    url: Type.String(),
    ...login,
    fingerprint: Type.Union([Type.String(), Type.Null()], {
      description: 'Null: no certificate was pinned.',
    }),
  },
  strict,
);
export const LOGGED_OUT = Type.Object(login, strict);
