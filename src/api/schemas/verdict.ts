import { Type } from 'typebox';
import { Nullable, strict, Time } from './fields.ts';
import { Period } from './periods.ts';

const { traffic, protocols, tcp_only, cause, detail, on_failure, counted, hub } = Period.properties;
const PeerId = Type.String();

const Fault = Type.Object(
  { traffic, protocols, tcp_only, cause, detail, on_failure, counted, hub, since: Nullable(Time) },
  strict,
);

export const Verdict = Type.Object(
  {
    traffic: Type.Enum(['carried', 'direct', 'refused', 'failed', 'unknown'], {
      description:
        '`direct` means bypassed (NOT encrypted), and `refused` means rejected. Only the entry can report `carried`.',
    }),
    protocols: Type.With(protocols, { description: '`non_tcp`: TCP is carried.' }),
    partial: Type.Boolean({ description: 'True if `traffic` applies to only some connections.' }),
    cause: Nullable(cause),
    text: Type.String(),
    status: Type.String({ description: 'The status in `arctic services list`.' }),
    state: Type.Enum(['up', 'degraded', 'down', 'unknown']),
    faults: Type.Array(Fault, {
      description: 'Most severe first. The fields above describe the first item.',
    }),
    exits: Nullable(
      Type.Object(
        {
          tcp: PeerId,
          tunnel: Nullable(PeerId),
          fallback: Nullable(Type.Object({ peer_id: PeerId, reason: Type.String() }, strict)),
        },
        strict,
      ),
      { description: 'The exits in use. Null unless the entry sends the traffic to one.' },
    ),
    waits_for: Nullable(Type.String({ description: 'A reconciler has not applied the newest change yet.' })),
  },
  {
    ...strict,
    description:
      'What happens to the traffic. An agent reports only on its own host; the CLI adds problems at hubs.',
  },
);
