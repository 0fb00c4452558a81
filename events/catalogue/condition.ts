import { Type } from 'typebox';
import { About } from '../../src/vocabulary/about.ts';
import { OUTCOMES } from '../../src/vocabulary/deviation.ts';
import { TimestampField } from './fields.ts';

const strict = { additionalProperties: false } as const;
export const MOST_CHARACTERS = 2_000;
const Text = Type.String({ maxLength: MOST_CHARACTERS });
const Address = Type.String({ maxLength: 64 });

/** The measure of a deviation (src/vocabulary/deviation.ts). */
export const Counted = Type.Object(
  {
    side: Type.Enum(['entry', 'exit']),
    outcome: Type.Enum([...OUTCOMES]),
    count: Type.Integer({ minimum: 0, description: 'Connections for `failed`, otherwise packets.' }),
    sample: Type.Union([
      Type.Object(
        {
          protocol: Type.String({ maxLength: 16 }),
          source: Address,
          destination: Address,
          port: Type.Union([Type.Integer({ minimum: 0, maximum: 65_535 }), Type.Null()]),
        },
        strict,
      ),
      Type.Null(),
    ]),
    suspect: Type.Union([Text, Type.Null()], {
      description: "Another program's rule, or the connection error.",
    }),
  },
  strict,
);

/** The entity is the service of a deviation, otherwise this host. `since` may lie before the event. */
export const ConditionBegan = Type.Object(
  {
    code: Type.String({ maxLength: 64 }),
    severity: Type.Enum(['critical', 'warning', 'info']),
    subject: Type.Union([Text, Type.Null()]),
    text: Text,
    since: TimestampField,
    traffic: Type.Optional(
      Type.Object({ ...Counted.properties, on_failure: Type.Enum(['direct', 'reject']) }, strict),
    ),
  },
  strict,
);

/** Precedes the first `condition.began` with this code and subject in a run of the agent, and any that concerns another thing. */
export const ConditionIdentified = Type.Object(
  { code: ConditionBegan.properties.code, subject: Text, about: Type.Union([About, Type.Null()]) },
  strict,
);

/** The last state of the condition. `times` above 1: it came and went so often between `since` and `until`. */
export const ConditionEnded = Type.Object(
  { ...ConditionBegan.properties, until: TimestampField, times: Type.Integer({ minimum: 1 }) },
  strict,
);
