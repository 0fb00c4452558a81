import { Type } from 'typebox';
import { SITE_STATES } from '../../../projections/verdict/site-states.ts';
import { Nullable, strict, Time } from './fields.ts';

const named = { id: Type.String(), name: Type.String() };
const Rate = Type.Number({ description: 'Payload in both directions, over 2 s.' });

export const SiteStates = Type.Optional(
  Type.Array(
    Type.Object(
      {
        ...named,
        role: Type.Enum(['hub', 'standby_hub', 'branch']),
        state: Type.Enum([...SITE_STATES]),
        text: Type.String({ description: 'The state in a few words.' }),
        since: Nullable(Time, { description: 'Of the state `down`.' }),
        gateways: Type.Array(
          Type.Object({ ...named, is_active: Type.Boolean(), is_up: Nullable(Type.Boolean()) }, strict),
        ),
        path: Nullable(Type.String()),
        rtt_ms: Nullable(Type.Number()),
        bits_per_second: Nullable(Rate),
        links: Type.Array(
          Type.Object(
            {
              service_id: Type.String(),
              from_id: Type.String(),
              to_id: Type.String(),
              exit_id: Nullable(Type.String(), { description: 'The site of the exit in use.' }),
              rtt_ms: Nullable(Type.Number()),
              bits_per_second: Rate,
            },
            strict,
          ),
          { description: 'The links that begin at the site, if its gateway has reported them.' },
        ),
      },
      strict,
    ),
    { description: 'Present in a cluster with connected sites.' },
  ),
);
