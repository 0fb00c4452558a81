import { Type } from 'typebox';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { CAUSES, type Cause } from '../../../events/period.ts';
import { Nullable, strict, Time } from './fields.ts';

export const Period = Type.Object(
  {
    service_id: ServiceIdField,
    service: Type.String(),
    entry: Type.String({ description: 'Name of the peer that recorded it.' }),
    traffic: Type.Enum(['direct', 'refused', 'unknown'], { description: 'Direct traffic is not encrypted.' }),
    protocols: Type.Enum(['all', 'non_tcp']),
    cause: Type.Enum(Object.keys(CAUSES) as Cause[]),
    detail: Nullable(Type.String()),
    on_failure: Type.Enum(['direct', 'reject']),
    from: Time,
    until: Nullable(Time, { description: 'Null while it lasts.' }),
  },
  { ...strict, description: 'A period in which the entry of a service did not carry its traffic.' },
);

export const HistoryPeriods = Type.Object(
  {
    periods: Type.Array(Period, {
      description:
        'Of the service, or of the services that led to the network; oldest first. A host knows only those that enter there.',
    }),
    period_count: Type.Integer({ minimum: 0, description: 'In all; the list may be shorter.' }),
    entries: Type.Array(
      Type.Object({ peer_id: PeerIdField, name: Type.String(), is_local: Type.Boolean() }, strict),
      { description: 'The peers at which those services have entered.' },
    ),
  },
  strict,
);
