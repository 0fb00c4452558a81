/** Paths and uplinks as the queried agent sees them. */
import { Type } from 'typebox';
import { UplinkField } from '../../../events/catalogue/fields.ts';
import { Nullable, strict, Time } from './fields.ts';
import { LineNow } from './traffic.ts';

const health = {
  standby: Type.Boolean(),
  state: Type.Enum(['carrying', 'ready', 'down', 'unknown'], {
    description:
      '`ready`: it works, and is not needed now. `unknown`: it has not been tried, or not answered yet.',
  }),
  reason: Nullable(Type.String(), { description: 'Why it is down, or which protocol it lacks.' }),
  reason_code: Type.Optional(
    Type.String({ description: 'The stable code of the reason, such as `no_carrier` or `portal`.' }),
  ),
};
const Phase = Type.Optional(Type.Enum(['probing', 'up', 'suspect', 'down']));
const Bytes = Type.Integer({
  minimum: 0,
  description: "Since the agent's start, without IP, TCP and UDP headers.",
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
    uplink: Nullable(UplinkField, { description: 'Of the queried agent. Null: it uses none.' }),
    peer_uplink: Nullable(UplinkField),
    ...health,
    since: Time,
    transports: Type.Object({ tcp: Phase, kcp: Phase, tunnel: Phase }, strict),
    rtt_ms: Nullable(Type.Number({ minimum: 0 })),
    tunnel_link: Type.Optional(Type.Boolean({ description: 'Its tunnel uses TCP in place of UDP.' })),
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
