import { Type } from 'typebox';
import { Nullable, strict } from './fields.ts';

const Percent = (description: string) => Type.Number({ minimum: 0, maximum: 100, description });

const CallLoss = Nullable(
  Type.Object(
    {
      before_percent: Percent('Packet loss on the path, before FEC.'),
      after_percent: Percent('Packet loss that remains after FEC.'),
      packets: Type.Integer({ minimum: 0 }),
    },
    strict,
  ),
  { description: 'Null with too few packets, or on a local path.' },
);

export const CallLosses = Type.Object(
  { download: CallLoss, upload: CallLoss },
  {
    ...strict,
    description: 'Packet loss of VoIP and other datagrams in the tunnel between the entry and the exit.',
  },
);
