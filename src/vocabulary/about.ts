/** The peer, service or site that a health condition is about. */
import { type Static, Type } from 'typebox';

export const About = Type.Object(
  {
    kind: Type.Enum(['peer', 'service', 'site']),
    id: Type.String({ maxLength: 64 }),
    name: Type.String({ maxLength: 2_000, description: 'The name that the text of the condition uses.' }),
    uplink: Type.Optional(
      Type.String({ maxLength: 64, description: 'Set if it is about this uplink of the peer.' }),
    ),
  },
  { additionalProperties: false },
);
export type About = Readonly<Static<typeof About>>;
