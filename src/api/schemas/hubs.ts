import { Type } from 'typebox';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { Nullable, strict, Time } from './fields.ts';
import { Period } from './periods.ts';

const ExitId = Type.With(PeerIdField, { description: 'The exit of the service that leads to the hub.' });

export const Hubs = Type.Object(
  {
    transits: Type.Array(
      Type.Object(
        {
          service_id: ServiceIdField,
          service: Type.String(),
          exit_id: ExitId,
          hub_id: PeerIdField,
          hub: Type.String(),
          onward_service_id: ServiceIdField,
          onward_service: Type.String(),
          on_failure: Type.With(Period.properties.on_failure, { description: 'Of the onward service.' }),
          is_whole: Type.Boolean({
            description: 'False: only a part of the traffic takes the onward service.',
          }),
        },
        strict,
      ),
      {
        description:
          'The services that carry traffic on. Only a hub knows which traffic it keeps, so ask each hub too.',
      },
    ),
    uses: Type.Array(
      Type.Object(
        {
          service_id: ServiceIdField,
          tcp: PeerIdField,
          tunnel: Nullable(PeerIdField),
          from: Time,
          until: Nullable(Time),
        },
        strict,
      ),
      { description: 'This host as an entry: the exits to which it sent that traffic.' },
    ),
    periods: Type.Array(Type.Object({ exit_id: ExitId, period: Period }, strict), {
      description: 'This host as a hub: the periods in which it did not carry that traffic on.',
    }),
  },
  strict,
);
