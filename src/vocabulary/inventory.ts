import { type Static, Type } from 'typebox';

/** A peer, credential, service or invitation that a cluster brings into a merge. Agents and the API use the same form. */
export const InventoryItem = Type.Object({
  kind: Type.String({
    maxLength: 40,
    description: '`peer`, `credential`, `service`, `site` or `invitation`.',
  }),
  id: Type.String({ maxLength: 100 }),
  name: Type.String(),
  detail: Type.String(),
  version: Type.Integer({ minimum: 0 }),
  from_bootstrap: Type.Boolean({
    description: 'The added host itself, or the credential of a bootstrap that was run on that host.',
  }),
});
export type InventoryItem = Static<typeof InventoryItem>;
