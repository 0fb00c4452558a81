import { Type } from 'typebox';
import { PeerIdField } from '../../../events/catalogue/fields.ts';
import { RecordedNetwork } from '../../../events/catalogue/networks.ts';
import { EventEnvelope } from '../../../events/schema-check.ts';
import { Effect } from './effect.ts';
import { LateChanges } from './events.ts';
import { Nullable, strict, Time } from './fields.ts';

const Mark = Type.Object(
  {
    id: EventEnvelope.properties.id,
    position: Type.Integer({ minimum: 1 }),
    time: Time,
    type: Type.String(),
    origin: PeerIdField,
    actor: EventEnvelope.properties.actor,
  },
  strict,
);
/** Where the log stood at a moment. */
const Reached = {
  position: Type.Integer({
    minimum: 0,
    description:
      'The last log position at that time: the requested position, or the newest position if the request is beyond the end of the log.',
  }),
  hlc: Nullable(Type.String()),
  last_change: Nullable(Mark, {
    description:
      'The last configuration event that this state includes. Any later events up to the position are local events.',
  }),
};
export const Replayed = Type.Object(
  {
    ...Reached,
    events: Type.Integer({ minimum: 0 }),
    digest: Type.String(),
    state: Type.Record(Type.String(), Type.Unknown()),
    settings: Type.Optional(
      Type.Record(Type.String(), Type.String(), {
        description: "The variables that were set for this host's agent.",
      }),
    ),
    networks: Type.Optional(
      Type.Array(RecordedNetwork, { description: "The attached networks that lay in this host's routes." }),
    ),
    late: Type.Optional(LateChanges),
  },
  strict,
);
const MomentSummary = Type.Object({ ...Reached, digest: Type.String() }, strict);
const PlainRow = Nullable(Type.Record(Type.String(), Type.Unknown()));
export const StateCompared = Type.Object(
  {
    from: MomentSummary,
    to: MomentSummary,
    effect: Type.Optional(Effect),
    late: Type.Optional(LateChanges),
    settings: Type.Optional(
      Type.Array(
        Type.Object(
          {
            name: Type.String(),
            before: Nullable(Type.String()),
            after: Nullable(Type.String()),
            event: Mark,
          },
          strict,
        ),
        { description: "The settings of this host's agent that differ. Null is the default." },
      ),
    ),
    networks: Type.Optional(
      Type.Array(
        Type.Object(
          {
            kind: Type.Enum(['added', 'removed']),
            cidr: Type.String(),
            interface: Type.String(),
            event: Mark,
          },
          strict,
        ),
        { description: "The attached networks in this host's routes that differ." },
      ),
    ),
    changes: Type.Array(
      Type.Object(
        {
          projection: Type.String(),
          kind: Type.Union([Type.Literal('added'), Type.Literal('removed'), Type.Literal('changed')]),
          item: Type.String(),
          label: Type.String(),
          before: PlainRow,
          after: PlainRow,
          fields: Type.Array(
            Type.Object(
              { field: Type.String(), before: Type.Unknown(), after: Type.Unknown(), event: Nullable(Mark) },
              strict,
            ),
          ),
          event: Nullable(Mark),
        },
        strict,
      ),
    ),
  },
  strict,
);
export const ReplayVerified = Type.Object(
  {
    matches: Type.Boolean(),
    position: Type.Integer({ minimum: 0 }),
    events: Type.Integer({ minimum: 0 }),
    live_digest: Type.String(),
    replayed_digest: Type.String(),
    differing: Type.Array(Type.String()),
  },
  strict,
);
