/** The answers that the CLI joins from several members. */
import { Type } from 'typebox';
import { PeerIdField } from '../../../events/catalogue/fields.ts';
import { Drift, DriftThen } from './drift.ts';
import { Nullable, strict } from './fields.ts';
import { PeerWithLine } from './peers.ts';
import { History, Problems, Status } from './questions.ts';
import { Service } from './services.ts';
import { Pace } from './traffic.ts';

const member = {
  name: Type.String(),
  is_local: Type.Boolean({ description: 'This is the asked host.' }),
  error: Nullable(Type.String({ description: 'Why the member gave no answer.' })),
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
    description: 'The service as its entry reports it. The other fields are those of the asked host.',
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
            'Between the asked host and the peer. Absent if there are none, or without `services.read`.',
        },
      ),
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
            description: "The events that only this entry has, with its log's positions.",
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
  },
  strict,
);

export const StatusThen = Type.Object(
  {
    complete: Type.Boolean({ description: 'Every asked member answered.' }),
    members: Type.Array(Type.Object({ peer_id: PeerIdField, ...member, answer: Nullable(Problems) }, strict)),
  },
  strict,
);

export const StatusOfAll = Type.Object(
  {
    ...Status.properties,
    members: Type.Array(Type.Object({ peer_id: PeerIdField, ...member, answer: Nullable(Status) }, strict)),
  },
  strict,
);

export const DriftOfAll = Type.Object(
  {
    drift: Type.Boolean({ description: 'A member that answered has drift.' }),
    complete: Type.Boolean({ description: 'Every member answered.' }),
    members: Type.Array(
      Type.Object(
        { peer_id: PeerIdField, ...member, answer: Type.Union([Drift, DriftThen, Type.Null()]) },
        strict,
      ),
    ),
  },
  strict,
);
