import { Type } from 'typebox';
import { Counted } from '../../../events/catalogue/condition.ts';
import { ServiceIdField } from '../../../events/catalogue/fields.ts';
import { EventEnvelope } from '../../../events/schema-check.ts';
import { EventSummary } from './events.ts';
import { Nullable, strict, Time } from './fields.ts';

const Culprit = Nullable(
  Type.Object({ pid: Nullable(Type.Integer()), program: Nullable(Type.String()) }, strict),
);
const Host = Type.String({ description: 'Name of the peer that answers.' });
const DifferenceFields = {
  item: Type.String(),
  desired: Nullable(Type.String()),
  observed: Nullable(Type.String()),
};
export const RepairedFields = {
  repaired: Type.Array(
    Type.Object(
      {
        reconciler: Type.String(),
        ...DifferenceFields,
        found_at: Time,
        repaired_at: Time,
        clock_ahead: Type.Optional(
          Type.Literal(true, { description: "The host's clock was later set back to before these times." }),
        ),
        by: Culprit,
        times: Type.Integer({ minimum: 1 }),
      },
      strict,
    ),
    { description: 'The latest repair of each item, newest first; at most 50.' },
  ),
  repaired_count: Type.Integer({ minimum: 0 }),
};
const TrafficDrift = Type.Object(
  {
    service_id: ServiceIdField,
    service: Type.String(),
    ...Counted.properties,
    at_least: Type.Optional(
      Type.Boolean({ description: 'Set if the end is not on record, so that the count may be too low.' }),
    ),
    since: Time,
    until: Nullable(Time, { description: 'Null while it lasts.' }),
  },
  { ...strict, description: 'Traffic that left unencrypted, was dropped or failed.' },
);
const EndedTraffic = {
  ended_traffic: Type.Array(TrafficDrift, {
    description: 'Ended since `repaired_since`, newest first; at most 50.',
  }),
  ended_traffic_count: Type.Integer({ minimum: 0 }),
};
export const Drift = Type.Object(
  {
    host: Host,
    drift: Type.Boolean(),
    repaired_since: Time,
    ...RepairedFields,
    traffic: Type.Array(TrafficDrift),
    ...EndedTraffic,
    reconcilers: Type.Array(
      Type.Object(
        {
          reconciler: Type.String(),
          since: Nullable(
            Type.Object(
              {
                time: Time,
                exact: Type.Boolean({
                  description: 'False: not before this time, when a pass last found everything in place.',
                }),
                event_id: Nullable(EventEnvelope.properties.id),
                position: Nullable(Type.Integer({ minimum: 1 })),
                reason: Nullable(Type.String({ description: 'Why it is not repaired.' })),
                by: Culprit,
              },
              strict,
            ),
            { description: 'The start of the current difference; null without one.' },
          ),
          differences: Type.Array(
            Type.Object(
              {
                ...DifferenceFields,
                service_id: Type.Optional(ServiceIdField),
                since: Nullable(
                  Type.Object(
                    {
                      time: Time,
                      event_id: Nullable(EventEnvelope.properties.id),
                      position: Nullable(Type.Integer({ minimum: 1 })),
                      by: Culprit,
                    },
                    strict,
                  ),
                  {
                    description: 'The first pass that found this difference; null until it is recorded.',
                  },
                ),
                repair: Nullable(
                  Type.Object(
                    {
                      waits_until: Time,
                      undone: Type.Integer({
                        minimum: 0,
                        description: 'Recorded reversals of the repair, at most 500.',
                      }),
                      by: Culprit,
                    },
                    strict,
                  ),
                  {
                    description:
                      'Repair waits, because another program keeps undoing it; null: nothing waits.',
                  },
                ),
                last_event: EventSummary,
              },
              strict,
            ),
          ),
        },
        strict,
      ),
    ),
  },
  strict,
);
export const DriftThen = Type.Object(
  {
    host: Host,
    at: Time,
    position: Type.Integer({ minimum: 0, description: 'The newest event of this log by then.' }),
    drift: Type.Boolean(),
    // Only `arctic drift --db` gives these, for the end of the file.
    ...Type.Partial(Type.Object({ repaired_since: Time, ...RepairedFields, ...EndedTraffic })).properties,
    traffic: Type.Array(TrafficDrift),
    reconcilers: Type.Array(
      Type.Object(
        {
          reconciler: Type.String(),
          state: Type.Union([
            Type.Literal('matched', { description: 'The last pass left the desired state in place.' }),
            Type.Literal('drifted', { description: 'Something had been changed and was not repaired yet.' }),
            Type.Literal('pending', { description: 'A newer desired state was not applied yet.' }),
            Type.Literal('failed', { description: 'The last pass could not apply the desired state.' }),
            Type.Literal('stopped', { description: 'The agent was not running, so there is no record.' }),
            Type.Literal('unknown', {
              description:
                'No pass is recorded by then, or the log has a gap: a crash, a restore or a full disk.',
            }),
          ]),
          text: Type.String({ description: 'For a person.' }),
          desired_digest: Nullable(Type.String()),
          applied_digest: Nullable(Type.String()),
          event_id: Nullable(EventEnvelope.properties.id),
          until: Nullable(Type.Object({ time: Time, event_id: EventEnvelope.properties.id }, strict), {
            description: 'When that ended, where it has.',
          }),
          by: Culprit,
          differences: Type.Array(Type.Object(DifferenceFields, strict)),
        },
        strict,
      ),
    ),
  },
  strict,
);
