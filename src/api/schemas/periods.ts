import { Type } from 'typebox';
import { Counted } from '../../../events/catalogue/condition.ts';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { CAUSES, type Cause } from '../../vocabulary/time/period.ts';
import { Nullable, strict, Time } from './fields.ts';

export const Period = Type.Object(
  {
    service_id: ServiceIdField,
    service: Type.String(),
    entry: Type.String({ description: 'Name of the peer that recorded it.' }),
    traffic: Type.Enum(['direct', 'refused', 'failed', 'unknown'], {
      description: '`direct` means bypassed (NOT encrypted). `refused` means rejected.',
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
        description: 'The traffic that the host counted. For an ongoing period, this is the initial count.',
      }),
    ),
    hub: Type.Optional(
      Type.Object(
        {
          name: Type.String(),
          service: Type.String(),
          service_id: Type.Optional(Type.String()),
          is_whole: Type.Boolean({ description: 'False if only part of the traffic is affected.' }),
        },
        { ...strict, description: "Set if the problem is in a hub's service that forwards the traffic." },
      ),
    ),
    from: Time,
    until: Nullable(Time, { description: 'Null while ongoing.' }),
  },
  { ...strict, description: 'A period in which traffic of a service was not carried.' },
);

const End = Type.Object({ peer_id: PeerIdField, name: Type.String(), is_local: Type.Boolean() }, strict);

export const HistoryPeriods = Type.Object(
  {
    periods: Type.Array(Period, {
      description:
        'The periods of the service, or of the services that led to the network, oldest first. A host knows only its own side.',
    }),
    period_count: Type.Integer({ minimum: 0, description: 'The total number. The list may be shorter.' }),
    entries: Type.Array(End, { description: 'The peers that have been entries of those services.' }),
    exits: Type.Array(End, { description: 'The members that have been exits of those services.' }),
  },
  strict,
);
