import { Type } from 'typebox';
import { Counted } from '../../../events/catalogue/condition.ts';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { CAUSES, type Cause } from '../../../events/time/period.ts';
import { Nullable, strict, Time } from './fields.ts';

export const Period = Type.Object(
  {
    service_id: ServiceIdField,
    service: Type.String(),
    entry: Type.String({ description: 'Name of the peer that recorded it.' }),
    traffic: Type.Enum(['direct', 'refused', 'failed', 'unknown'], {
      description: 'Direct traffic is not encrypted.',
    }),
    protocols: Type.Enum(['all', 'non_tcp']),
    tcp_only: Type.Optional(
      Type.Literal(true, {
        description: 'The tunnel carried the other protocols, although `protocols` is `all`.',
      }),
    ),
    cause: Type.Enum(Object.keys(CAUSES) as Cause[]),
    detail: Nullable(Type.String()),
    on_failure: Type.Enum(['direct', 'reject']),
    counted: Type.Optional(
      Type.With(Counted, {
        description:
          'The traffic that the host counted. The size of a lasting period is that of its beginning.',
      }),
    ),
    hub: Type.Optional(
      Type.Object(
        {
          name: Type.String(),
          service: Type.String(),
          is_whole: Type.Boolean({ description: 'False: only a part of the traffic is concerned.' }),
        },
        { ...strict, description: "The fault is that of a hub's service, which carries the traffic on." },
      ),
    ),
    from: Time,
    until: Nullable(Time, { description: 'Null while it lasts.' }),
  },
  { ...strict, description: 'A period in which traffic of a service was not carried.' },
);

const End = Type.Object({ peer_id: PeerIdField, name: Type.String(), is_local: Type.Boolean() }, strict);

export const HistoryPeriods = Type.Object(
  {
    periods: Type.Array(Period, {
      description:
        'Of the service, or of the services that led to the network; oldest first. A host knows only its own side.',
    }),
    period_count: Type.Integer({ minimum: 0, description: 'In all; the list may be shorter.' }),
    entries: Type.Array(End, { description: 'The peers at which those services have entered.' }),
    exits: Type.Array(End, { description: 'The members that have been exits of those services.' }),
  },
  strict,
);
