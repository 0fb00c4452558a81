import { Type } from 'typebox';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { AccessRule } from './access.ts';
import { Effect } from './effect.ts';
import { LateChanges } from './events.ts';
import { listOf, Nullable, Reason, strict, Time } from './fields.ts';
import { UplinkHealth } from './paths.ts';
import { ChoiceFields, Route } from './routes.ts';
import { ConfiguredSite, SiteLayout } from './sites.ts';
import { Verdict } from './verdict.ts';

const Count = Type.Integer({ minimum: 0 });
const Fields = Type.Record(Type.String(), Type.Unknown());

export const TimelineHead = Type.Object({ peer_id: PeerIdField, position: Count, now: Time }, strict);

export const TimelineSummary = Type.Object(
  {
    since: Time,
    until: Time,
    buckets: Type.Array(
      Type.Object({ change: Count, drift: Count, repair: Count, fault: Count, other: Count }, strict),
      { description: 'The number of events of each kind in equal time intervals, oldest first.' },
    ),
  },
  strict,
);

const Author = Type.Object(
  {
    position: Count,
    time: Time,
    actor: Type.String({
      description:
        'A name, or the id if the caller may not read that name. For drift, the program that caused it.',
    }),
    address: Nullable(Type.String({ description: 'Source address of the request.' })),
    host: Type.String({ description: 'The peer that wrote the event.' }),
    reason: Reason,
  },
  strict,
);

export const TimelineEvent = Type.Object(
  {
    ...Author.properties,
    type: Type.String(),
    kind: Type.Enum(['change', 'drift', 'repair', 'fault', 'other']),
    text: Type.String(),
    differences: Type.Array(
      Type.Object(
        { item: Type.String(), desired: Nullable(Type.String()), observed: Nullable(Type.String()) },
        strict,
      ),
      { description: 'Set for drift. Empty without the scope `admin`.' },
    ),
  },
  strict,
);
export const TimelineEvents = listOf('events', TimelineEvent);

const Reached = Type.Object({ position: Count, time: Time }, strict);
const { id, priority, source_cidr, dest_cidr } = Route.properties;

const SiteMap = Type.Object(
  {
    layout: SiteLayout,
    sites: Type.Array(ConfiguredSite),
    access_rules: Type.Optional(
      Type.Array(AccessRule, { description: 'Those that concern the site in the query.' }),
    ),
  },
  { ...strict, description: 'Set while the sites are connected, with the scope `peers.read`.' },
);

export const TimelineState = Type.Object(
  {
    ...Reached.properties,
    places: Type.Integer({ description: 'The number of peers that this log has ever known.' }),
    sites: Type.Array(
      Type.Object(
        {
          id: PeerIdField,
          place: Type.Integer({ description: 'Rank by first appearance in this log; it never changes.' }),
          name: Type.String({
            description: 'The name, or the ID if the token lacks the scope `peers.read`.',
          }),
          address: Nullable(Type.String()),
          member: Nullable(Type.Boolean()),
          reach: Type.Optional(Type.Array(Type.String(), { description: 'Set only for a limited member.' })),
          client_networks: Type.Optional(Type.Array(Type.String())),
        },
        strict,
      ),
      { description: 'The members, and the entries and exits of services.' },
    ),
    site_map: Type.Optional(SiteMap),
    services: Type.Array(
      Type.Object(
        {
          id: ServiceIdField,
          name: Type.String(),
          source_peer_id: PeerIdField,
          target_peer_id: PeerIdField,
          fallback_peer_ids: Type.Array(PeerIdField),
          on_failure: Type.Enum(['direct', 'reject']),
          settings: Type.Array(Type.Object({ label: Type.String(), text: Type.String() }, strict)),
          route_count: Count,
          routes: Type.Array(Type.Object({ id, priority, source_cidr, dest_cidr, ...ChoiceFields }, strict), {
            description: 'The first 4 routes. For the service in the query, the first 200 matching routes.',
          }),
        },
        strict,
      ),
    ),
  },
  strict,
);

export const TimelineDifference = Type.Object(
  {
    from: Reached,
    to: Reached,
    total: Count,
    effect: Type.Optional(Effect),
    late: Type.Optional(LateChanges),
    other_events: Type.Optional(
      Type.Array(TimelineEvent, {
        description:
          'The newest 20 configuration events that made none of the differences, such as an invitation.',
      }),
    ),
    changes: Type.Array(
      Type.Object(
        {
          resource: Type.String({
            description:
              'peers, services, routes, credentials, sites, layout, access_rules, cluster or license.',
          }),
          id: Type.String(),
          label: Type.String(),
          ambiguous: Type.Optional(
            Type.Boolean({ description: 'A change of this route must name it by `id`, not by its number.' }),
          ),
          is_connection: Type.Optional(
            Type.Boolean({ description: 'The service is a connection between sites.' }),
          ),
          kind: Type.Enum(['added', 'removed', 'changed']),
          before: Nullable(Fields),
          after: Nullable(Fields),
          by: Nullable(Author),
          fields: Type.Array(
            Type.Object(
              {
                field: Type.String(),
                label: Type.String(),
                before: Nullable(Type.String()),
                after: Nullable(Type.String()),
                by: Nullable(Author),
              },
              strict,
            ),
            { description: 'A description of the fields that differ.' },
          ),
        },
        strict,
      ),
      { description: 'The first 200.' },
    ),
  },
  strict,
);

export const TimelineObservations = Type.Object(
  {
    observations: Type.Array(
      Type.Object(
        {
          id: Type.String(),
          state: Type.Enum(['up', 'degraded', 'down', 'unknown']),
          traffic: Type.Optional(
            Type.Enum(['direct', 'refused', 'failed', 'unknown'], {
              description:
                'Set for a service that is not carried. For a degraded service, this describes the non-TCP traffic.',
            }),
          ),
          reason: Nullable(Type.String()),
          verdict: Type.Optional(Verdict),
          uplinks: Type.Optional(
            Type.Array(UplinkHealth, {
              description: 'Set for a peer that has uplinks. Past values come from the recorded conditions.',
            }),
          ),
          round_trip_ms: Type.Optional(Type.Number({ description: 'Of a service, for the present.' })),
          bits_per_second: Nullable(Type.Number({ description: 'Both directions; null without a sample.' })),
        },
        strict,
      ),
      {
        description:
          'The states of peers, of services that enter at this host, and of services with a problem at this exit. No peers are listed for a time when the agent was not running.',
      },
    ),
  },
  strict,
);

const Series = (description: string) => Type.Array(Nullable(Type.Number()), { description });

export const TrafficSamples = Type.Object(
  {
    times: Type.Array(Type.Number(), { description: 'Milliseconds since the epoch, oldest first.' }),
    step_ms: Type.Optional(
      Type.Number({
        description:
          'The interval that each value covers, ending at its timestamp. Longer periods have longer intervals.',
      }),
    ),
    sent: Series('Payload sent to the other peer, in bits per second.'),
    received: Series('Payload received from the other peer, in bits per second.'),
    between_branches: Type.Optional(
      Series(
        "Only for another branch's gateway: the payload that this branch's clients exchange with that branch on any path, in bits per second for both directions together.",
      ),
    ),
    connections: Series('Open connections.'),
    new_connections: Series('New connections per second.'),
    waiting_connections: Series(
      'Open connections that lost their carrier connection and are waiting to resume.',
    ),
    limit_wait: Series(
      'Total time that connections waited for the bandwidth limit, in milliseconds per second.',
    ),
    round_trip: Series('RTT of the carrier connections to the other peer, in milliseconds.'),
    loss: Series('Percentage of bytes retransmitted on the carrier connections.'),
  },
  strict,
);
