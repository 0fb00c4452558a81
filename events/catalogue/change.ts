import { Type } from 'typebox';

/** Characters: a sentence or two and a link. Percent-encoded they take at most 6 KB of a request's headers. */
export const MAX_REASON = 500;

/** The first event of its transaction. `events`: the number of events after it that it explains. */
export const ChangeExplained = Type.Object(
  { reason: Type.String({ minLength: 1, maxLength: MAX_REASON }), events: Type.Integer({ minimum: 1 }) },
  { additionalProperties: false },
);
