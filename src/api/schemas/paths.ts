/** Paths and uplinks as the queried agent sees them. */
import { Type } from 'typebox';
import { UplinkField } from '../../../events/catalogue/fields.ts';
import { Nullable, strict, Time } from './fields.ts';
import { LineNow } from './traffic.ts';

const health = {
  standby: Type.Boolean(),
  state: Type.Enum(['carrying', 'ready', 'down', 'unknown'], {
    description:
      '`ready`: the path works but is not in use. `unknown`: the path has not been probed, or has not responded yet.',
  }),
  reason: Nullable(Type.String(), { description: 'Why the path is down, or which protocol is blocked.' }),
  reason_code: Type.Optional(
    Type.String({ description: 'The stable code of the reason, such as `no_carrier` or `portal`.' }),
  ),
};
const Phase = Type.Optional(Type.Enum(['probing', 'up', 'suspect', 'down']));
const Bytes = Type.Integer({
  minimum: 0,
  description: 'Bytes since the agent started, excluding IP, TCP, and UDP headers.',
});

export const UplinkHealth = Type.Object(
  {
    name: UplinkField,
    ...health,
  },
  strict,
);

export const Path = Type.Object(
  {
    uplink: Nullable(UplinkField, {
      description: "The queried agent's uplink. Null if the agent has no uplinks.",
    }),
    peer_uplink: Nullable(UplinkField),
    ...health,
    since: Time,
    transports: Type.Object({ tcp: Phase, kcp: Phase, tunnel: Phase }, strict),
    rtt_ms: Nullable(Type.Number({ minimum: 0 })),
    tunnel_link: Type.Optional(
      Type.Boolean({ description: 'True if the tunnel on this path uses TCP instead of UDP.' }),
    ),
    narrowed_to: Type.Optional(
      Type.Integer({
        description: "The longest IP packet that passes, if that is less than the route's MTU.",
      }),
    ),
    sent_bytes: Bytes,
    received_bytes: Bytes,
    line: Type.Optional(LineNow),
  },
  strict,
);
