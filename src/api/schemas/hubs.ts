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
          on_failure: Type.With(Period.properties.on_failure, {
            description: "The value for the hub's onward service.",
          }),
          is_whole: Type.Boolean({
            description: 'False if only part of the traffic uses the onward service.',
          }),
        },
        strict,
      ),
      {
        description:
          'The services that forward traffic at hubs. Only a hub knows which traffic it delivers locally, so query each hub too.',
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
      { description: 'The exits to which this host, as an entry, sent the traffic.' },
    ),
    periods: Type.Array(Type.Object({ exit_id: ExitId, period: Period }, strict), {
      description: 'The periods in which this host, as a hub, did not forward the traffic.',
    }),
  },
  strict,
);
