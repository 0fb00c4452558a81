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
      description: 'Direct traffic is not encrypted. Only the entry can say `carried`.',
    }),
    protocols: Type.With(protocols, { description: '`non_tcp`: TCP is carried.' }),
    partial: Type.Boolean({ description: '`traffic` holds for some connections only.' }),
    cause: Nullable(cause),
    text: Type.String(),
    status: Type.String({ description: 'The word of `arctic services list`.' }),
    state: Type.Enum(['up', 'degraded', 'down', 'unknown']),
    faults: Type.Array(Fault, { description: 'The gravest first. The fields above are those of the first.' }),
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
      'What happens to the traffic. An agent answers for its own host; the command line adds the faults at hubs.',
  },
);
