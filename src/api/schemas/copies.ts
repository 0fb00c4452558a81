import { Type } from 'typebox';
import { PeerIdField, TimestampField } from '../../../events/catalogue/fields.ts';

export const CopyList = Type.Object({
  copies: Type.Array(
    Type.Object({
      peer_id: PeerIdField,
      name: Type.String(),
      is_member: Type.Boolean(),
      until: Type.With(TimestampField, { description: 'The copy has every event up to this time.' }),
      position: Type.Integer({ description: "Of its last event, in the member's log." }),
      hash: Type.String({ description: 'Of that event.' }),
      versions: Type.Integer({
        description:
          'More than 1 if the member has lost or rewritten events. Responses come from the last version.',
      }),
    }),
  ),
});
