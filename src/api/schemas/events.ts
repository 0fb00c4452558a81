import { Type } from 'typebox';
import { EventEnvelope } from '../../../events/schema-check.ts';
import { listOf, Nullable, strict, Time } from './fields.ts';

const ActorName = Type.String({
  description:
    'Name of the credential or peer that acted, or its id if it has none; else `system` or `recovery`.',
});
export const OriginName = Type.String({ description: 'Name of the peer that wrote the event.' });
export const Summary = Type.Object(
  {
    id: EventEnvelope.properties.id,
    position: Type.Integer({ minimum: 1 }),
    time: Time,
    type: Type.String(),
    actor: EventEnvelope.properties.actor,
    actor_name: ActorName,
    text: Type.String({ description: 'The event in one line.' }),
  },
  strict,
);
export const EventSummary = Nullable(Summary);
const Text = Type.String({ description: 'The event in one line.' });
const Happened = Type.String({
  format: 'date-time',
  description: 'The time by the clock of its origin; for a local event, the wall clock of this host.',
});
export const EffectiveAt = Type.Optional(
  Type.String({
    format: 'date-time',
    description:
      'When it took effect on this host. Present only if that differs from `time` by more than 2 s.',
  }),
);
const Evidence = Type.Optional(
  Type.Union(
    [Type.Literal('refused'), Type.Literal('joining'), Type.Literal('newer'), Type.Literal('malformed')],
    {
      description:
        'Why the event has no effect on this host. Do not read its `data`. That of a limited member is empty unless it was `joining`; an audit export has it.',
    },
  ),
);
const Outcomes = (description: string) =>
  Type.Array(
    Type.Object(
      {
        field: Type.String(),
        stands: Type.Boolean(),
        winner: EventEnvelope.properties.id,
        reason: Type.String(),
        winning_event: EventSummary,
      },
      strict,
    ),
    { description },
  );
export const EventWithOutcome = Type.Object(
  {
    ...EventEnvelope.properties,
    position: Summary.properties.position,
    time: Happened,
    effective_at: EffectiveAt,
    evidence: Evidence,
    text: Text,
    actor_name: ActorName,
    origin_name: OriginName,
    outcome: Outcomes('The outcome for each field it wrote. The loser of a conflict stays in the log.'),
  },
  strict,
);
export const ListedEvent = Type.Object(
  {
    ...EventEnvelope.properties,
    position: Summary.properties.position,
    time: Happened,
    effective_at: EffectiveAt,
    evidence: Evidence,
    text: Text,
    actor_name: ActorName,
    origin_name: OriginName,
    lost: Outcomes(
      'Fields it lost in a conflict: to a later write of another host that this host had already, to a concurrent delete, or to a fork of its origin. A refused event of a limited member has the one field `event`.',
    ),
    overridden: Outcomes(
      'Fields replaced by a later-arriving update of another host. The log does not show whether its author had seen this event.',
    ),
    overrides: Type.Array(Type.Object({ field: Type.String(), event: Summary }, strict), {
      description:
        "For an update: the fields whose value came from another host's event, and that event. It looks back 16 events of the entity.",
    }),
  },
  strict,
);

export const LateChanges = Type.Object(
  {
    host: Type.String({ description: 'Name of the peer that answers.' }),
    changes: Type.Array(
      Type.Object(
        {
          ...Type.Pick(Summary, ['id', 'position', 'type', 'text', 'actor_name']).properties,
          origin: EventEnvelope.properties.origin,
          origin_name: OriginName,
          made_at: Time,
          effective_at: Time,
        },
        strict,
      ),
      { description: 'The newest ten, oldest first. `effective_at` is the time on the host that answers.' },
    ),
    count: Type.Integer({ minimum: 0 }),
    unexamined: Type.Integer({
      minimum: 0,
      description: 'Further late events that were too many to read. They may concern the question too.',
    }),
    joined_at: Nullable(Time, {
      description:
        'Set if the host joined after an asked time. The changes that it received then are not named.',
    }),
  },
  {
    ...strict,
    description: 'Changes that were made on one side of an asked time and took effect here on the other.',
  },
);
export const EventList = Type.Object(
  { ...listOf('events', ListedEvent).properties, late: Type.Optional(LateChanges) },
  strict,
);
