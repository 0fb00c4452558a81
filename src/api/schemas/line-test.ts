import { Type } from 'typebox';
import { EventIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { ServiceLineTested } from '../../../events/catalogue/line-test.ts';
import { BOUNDS } from '../../../events/line-test.ts';
import { CallLosses } from './call-loss.ts';
import { Nullable, strict } from './fields.ts';

export const LineTestBody = Type.Object(
  {
    seconds: Type.Optional(
      Type.Integer({ ...BOUNDS.seconds, description: 'The limit for each of the four transfers.' }),
    ),
    megabytes: Type.Optional(
      Type.Integer({ ...BOUNDS.megabytes, description: 'The limit for all four transfers combined.' }),
    ),
  },
  strict,
);

const Gain = Nullable(Type.Number({ minimum: 0 }));

export const LineTest = Type.Object(
  {
    service_id: ServiceIdField,
    service: Type.String(),
    entry: Type.String(),
    exit: Type.String(),
    bounds: Type.Required(LineTestBody, strict),
    ...ServiceLineTested.properties,
    call_loss: Type.Optional(CallLosses),
    gain: Type.Object(
      { download: Gain, upload: Gain },
      { ...strict, description: "Arctic's rate divided by that of ordinary TCP; null if either failed." },
    ),
    verdict: Type.Union([Type.Literal('faster'), Type.Literal('no_gain'), Type.Literal('unknown')], {
      description: '`faster`: a gain of 1.2 or more in a direction.',
    }),
    event_id: Nullable(EventIdField, { description: "Null if the entry's log could not record the result." }),
  },
  strict,
);
