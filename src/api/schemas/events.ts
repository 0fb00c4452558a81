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
    text: Type.String({ description: 'A short description of the event.' }),
  },
  strict,
);
export const EventSummary = Nullable(Summary);
const Text = Type.String({ description: 'A short description of the event.' });
const Happened = Type.String({
  format: 'date-time',
  description:
    "The time on the clock of the peer that wrote the event. For a local event, this host's wall-clock time.",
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
        "Why the event has no effect on this host. Do not use its `data`. For a limited member's event, `data` is empty unless the reason is `joining`; an audit export includes the data.",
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
    outcome: Outcomes(
      'The outcome for each field that the event wrote. An event that loses a conflict stays in the log.',
    ),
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
      "Fields for which the event lost a conflict: to a later write that this host had already received, to a concurrent deletion, or to a fork. For a limited member's refused event, the only field is `event`.",
    ),
    overridden: Outcomes(
      "Fields that were overwritten by an update that arrived later from another host. The log does not show whether that update's author had seen this event.",
    ),
    overrides: Type.Array(Type.Object({ field: Type.String(), event: Summary }, strict), {
      description:
        "For an update: the fields whose previous value came from another host's event, along with that event. Only the entity's last 16 events are searched.",
    }),
  },
  strict,
);

export const LateChanges = Type.Object(
  {
    host: Type.String({ description: 'Name of the responding peer.' }),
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
      {
        description:
          'The ten newest changes, oldest first. `effective_at` is the time on the responding host.',
      },
    ),
    count: Type.Integer({ minimum: 0 }),
    unexamined: Type.Integer({
      minimum: 0,
      description:
        'The number of additional late events that were not examined. They may also affect the result.',
    }),
    joined_at: Nullable(Time, {
      description:
        'Set if the host joined after a requested time. The changes that the host received when it joined are not listed.',
    }),
  },
  {
    ...strict,
    description:
      'Changes that were made before a requested time but took effect on this host after it, or the reverse.',
  },
);
export const EventList = Type.Object(
  { ...listOf('events', ListedEvent).properties, late: Type.Optional(LateChanges) },
  strict,
);
