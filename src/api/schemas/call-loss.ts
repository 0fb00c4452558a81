import { Type } from 'typebox';
import { Nullable, strict } from './fields.ts';

const Percent = (description: string) => Type.Number({ minimum: 0, maximum: 100, description });

const CallLoss = Nullable(
  Type.Object(
    {
      before_percent: Percent('Lost on the line.'),
      after_percent: Percent('Still lost after the repair.'),
      packets: Type.Integer({ minimum: 0 }),
    },
    strict,
  ),
  { description: 'Null with too few packets, on a local path, or with a peer before 1.8.' },
);

export const CallLosses = Type.Object(
  { download: CallLoss, upload: CallLoss },
  { ...strict, description: 'The loss of calls and other datagrams in the tunnel between entry and exit.' },
);
