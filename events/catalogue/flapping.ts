import { Type } from 'typebox';
import { RecordKeyField } from './fields.ts';

const strict = { additionalProperties: false } as const;
const Entities = Type.Array(Type.String({ maxLength: 200 }), { minItems: 1 });
const Whole = Type.Integer({ minimum: 0 });

export const Flapping = Type.Object({ entities: Entities }, strict);

export const FlappingSummarised = Type.Object(
  {
    /** Each distinct event once, with all the entities that had it at the same moments. */
    events: Type.Array(
      Type.Object(
        {
          type: Type.String({ maxLength: 64 }),
          entities: Entities,
          data: Type.Record(RecordKeyField, Type.Unknown()),
        },
        strict,
      ),
    ),
    /** In order. `event` is an index into `events`; `after` is the position that the log had reached. */
    occurrences: Type.Array(Type.Object({ event: Whole, at_ms: Whole, after: Whole }, strict)),
  },
  strict,
);
