import { Type } from 'typebox';
import { Nullable, strict, Time } from './fields.ts';

const part = {
  cause: Type.String({ description: 'The code of a condition, or the cause of a period.' }),
  text: Type.String(),
  from: Nullable(Time, { description: 'Null if the host does not know the time.' }),
  until: Nullable(Time, { description: 'Null while it lasts.' }),
};

/** The command line adds these to an answer. */
export const Incidents = Type.Optional(
  Type.Array(
    Type.Object(
      {
        ...part,
        severity: Type.Enum(['critical', 'warning', 'info']),
        consequences: Type.Array(Type.Object(part, strict)),
      },
      strict,
    ),
    { description: 'The conditions and periods, grouped by their first cause.' },
  ),
);
