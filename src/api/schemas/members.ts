/** The answers that the CLI joins from several members. */

import { Type } from 'typebox';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { ClusterStatus } from './cluster.ts';
import { Drift, DriftThen, RepairedFields } from './drift.ts';
import { Nullable, strict } from './fields.ts';
import { Incidents, Story } from './incidents.ts';
import { ClientRate, ClientsNow, Measurement, Usage } from './measurements.ts';
import { PeerWithLine } from './peers.ts';
import { History, Problems, Status } from './questions.ts';
import { Service } from './services.ts';
import { Pace, Resumption, SidesTraffic, Traffic } from './traffic.ts';

const member = {
  name: Type.String(),
  is_local: Type.Boolean({ description: 'True for the queried host.' }),
  error: Nullable(Type.String({ description: 'Why the member did not respond.' })),
};

const AtEntry = Type.Object(
  {
    ...member,
    state: Nullable(
      Type.Pick(
        Service,
        ['on_failure', 'status', 'carried_by', 'tunnel', 'unreachable', 'deviations'],
        strict,
      ),
    ),
  },
  {
    ...strict,
    description: 'The service as its entry reports it. The other fields come from the queried host.',
  },
);
export const CheckedService = Type.Object({ ...Service.properties, entry: AtEntry }, strict);

export const PeerWithServices = Type.Object(
  {
    ...PeerWithLine.properties,
    services: Type.Optional(
      Type.Array(
        Type.Object(
          { service_id: Type.String(), name: Nullable(Type.String()), download: Pace, upload: Pace },
          strict,
        ),
        {
          description:
            'The paths between the queried host and the peer. Absent if there are none, or without the scope `services.read`.',
        },
      ),
    ),
  },
  strict,
);

const MemberThen = Type.Object({ peer_id: PeerIdField, ...member, answer: Nullable(Problems) }, strict);

export const SpeedThen = Type.Object(
  {
    service_id: ServiceIdField,
    service: Type.String(),
    entry: Type.Object({ peer_id: PeerIdField, ...member }, strict),
    exit: Nullable(Type.String({ description: 'Name of the exit that carried the most traffic.' })),
    measurement: Nullable(Measurement, { description: 'Null if the entry did not respond.' }),
    around: Nullable(
      Type.Object(
        {
          events: Type.Array(History.properties.events.items, {
            description: 'For the service, from an hour before the period to an hour after it.',
          }),
          problems: Type.Array(MemberThen, {
            description: "For the service's entry and exit, within the period.",
          }),
        },
        strict,
      ),
      { description: 'Null for a period of more than an hour.' },
    ),
  },
  strict,
);

export const ClusterHistory = Type.Object(
  {
    ...History.properties,
    entries: Type.Array(
      Type.Object(
        {
          peer_id: PeerIdField,
          ...member,
          late: History.properties.late,
          events: Type.Array(History.properties.events.items, {
            description: "The events that only this entry has, with their positions in the entry's log.",
          }),
        },
        strict,
      ),
    ),
    exits: Type.Array(
      Type.Object(
        { peer_id: PeerIdField, ...member, events: Type.Array(History.properties.events.items) },
        strict,
      ),
    ),
    incidents: Incidents,
    speed: Type.Optional(
      Type.Array(SpeedThen, {
        description:
          'When --at or --since gives a time for a service: one item for each entry that the service had then.',
      }),
    ),
  },
  strict,
);

export const StatusThen = Type.Object(
  {
    complete: Type.Boolean({ description: 'True if every queried member responded.' }),
    members: Type.Array(MemberThen),
    story: Story,
  },
  strict,
);

const MemberStatus = Type.Object(
  {
    cluster: Type.Object(
      {
        ...Type.Pick(ClusterStatus, ['peer_id', 'conditions']).properties,
        version: Nullable(Type.String()),
        resumption: Type.Optional(Resumption),
      },
      strict,
    ),
    services: Nullable(Type.Array(Type.Pick(Service, ['id', 'name', 'verdict'], strict)), {
      description: 'Those that enter at the member.',
    }),
    activity: Nullable(Type.Object(RepairedFields, strict), { description: 'Of the last hour.' }),
    incidents: Incidents,
  },
  {
    ...strict,
    description: "The member's report. Other members report only their warnings and critical conditions.",
  },
);

export const StatusOfAll = Type.Object(
  {
    ...Status.properties,
    members: Type.Array(
      Type.Object({ peer_id: PeerIdField, ...member, answer: Nullable(MemberStatus) }, strict),
    ),
  },
  strict,
);

export const DriftOfAll = Type.Object(
  {
    drift: Type.Boolean({ description: 'True if any responding member has drift.' }),
    complete: Type.Boolean({ description: 'True if every member responded.' }),
    members: Type.Array(
      Type.Object(
        { peer_id: PeerIdField, ...member, answer: Type.Union([Drift, DriftThen, Type.Null()]) },
        strict,
      ),
    ),
  },
  strict,
);

export const UsageOfAll = Type.Object(
  {
    complete: Type.Boolean({ description: 'True if every member responded.' }),
    members: Type.Array(Type.Object({ peer_id: PeerIdField, ...member, answer: Nullable(Usage) }, strict), {
      description: 'Both ends count the same bytes, so do not add the members up.',
    }),
  },
  strict,
);

const Rate = Type.Number({ minimum: 0 });

export const TrafficByClient = Type.Object(
  {
    ...Traffic.properties,
    services: Type.Array(
      Type.Object(
        {
          ...SidesTraffic.properties,
          in_bits_per_second: Rate,
          out_bits_per_second: Rate,
          connections_per_second: Rate,
          open_ms: Nullable(Rate),
        },
        strict,
      ),
    ),
    all_protocols: Type.Boolean({
      description: 'Always true.',
    }),
    clients: Type.Array(
      Type.Object({ ...ClientRate.properties, service: Type.String(), entry: Type.String() }, strict),
      { description: 'From all entries, largest first.' },
    ),
    entries: Type.Array(
      Type.Object(
        { peer_id: PeerIdField, ...member, clients_kept: Nullable(ClientsNow.properties.clients_kept) },
        strict,
      ),
    ),
  },
  strict,
);
