import { Type } from 'typebox';
import { Counted } from '../../../events/catalogue/condition.ts';
import { ServiceIdField } from '../../../events/catalogue/fields.ts';
import { EventEnvelope } from '../../../events/schema-check.ts';
import { EventSummary } from './events.ts';
import { Nullable, strict, Time } from './fields.ts';

const Culprit = Nullable(
  Type.Object({ pid: Nullable(Type.Integer()), program: Nullable(Type.String()) }, strict),
);
const Host = Type.String({ description: 'Name of the responding peer.' });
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
      Type.Boolean({ description: 'Set if the end was not recorded. The count may then be too low.' }),
    ),
    since: Time,
    until: Nullable(Time, { description: 'Null while ongoing.' }),
  },
  { ...strict, description: 'Traffic that left unencrypted, was dropped or failed.' },
);
const EndedTraffic = {
  ended_traffic: Type.Array(TrafficDrift, {
    description: 'Problems that ended after `repaired_since`, newest first; at most 50.',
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
                  description:
                    'If false, the time is only a lower bound: the last reconciler run that found no drift.',
                }),
                event_id: Nullable(EventEnvelope.properties.id),
                position: Nullable(Type.Integer({ minimum: 1 })),
                reason: Nullable(Type.String({ description: 'Why the drift has not been repaired.' })),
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
                    description:
                      'The first reconciler run that found this difference. Null until that run is recorded.',
                  },
                ),
                repair: Nullable(
                  Type.Object(
                    {
                      waits_until: Time,
                      undone: Type.Integer({
                        minimum: 0,
                        description: 'How many times the repair was undone, up to 500.',
                      }),
                      by: Culprit,
                    },
                    strict,
                  ),
                  {
                    description:
                      'Set while the repair is delayed because another program keeps undoing it. Otherwise null.',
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
    position: Type.Integer({ minimum: 0, description: 'The newest event in this log at that time.' }),
    drift: Type.Boolean(),
    // Only `arctic drift --db` gives these, for the end of the file.
    ...Type.Partial(Type.Object({ repaired_since: Time, ...RepairedFields, ...EndedTraffic })).properties,
    traffic: Type.Array(TrafficDrift),
    reconcilers: Type.Array(
      Type.Object(
        {
          reconciler: Type.String(),
          state: Type.Union([
            Type.Literal('matched', { description: 'The last reconciler run applied the desired state.' }),
            Type.Literal('drifted', { description: 'The host had drifted and was not repaired yet.' }),
            Type.Literal('pending', { description: 'A newer desired state was not applied yet.' }),
            Type.Literal('failed', {
              description: 'The last reconciler run could not apply the desired state.',
            }),
            Type.Literal('stopped', { description: 'The agent was not running, so there is no record.' }),
            Type.Literal('unknown', {
              description:
                'No reconciler run was recorded by that time, or the log has a gap from a crash, a restore, or a full disk.',
            }),
          ]),
          text: Type.String({ description: 'For a person.' }),
          desired_digest: Nullable(Type.String()),
          applied_digest: Nullable(Type.String()),
          event_id: Nullable(EventEnvelope.properties.id),
          until: Nullable(Type.Object({ time: Time, event_id: EventEnvelope.properties.id }, strict), {
            description: 'When this state ended, if it has ended.',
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
