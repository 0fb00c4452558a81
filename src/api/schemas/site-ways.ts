import { Type } from 'typebox';
import { WAY_REASONS, type WayReason } from '../../vocabulary/direct-paths.ts';
import { Nullable, strict, Time } from './fields.ts';

const REASONS = Object.keys(WAY_REASONS) as WayReason[];

const rtt_ms = Nullable(Type.Number(), {
  description:
    "Of the direct path, while it responds. Another gateway's figures are those of its last report.",
});
const observed = {
  since: Time,
  rtt_ms,
  loss: Nullable(Type.Number(), { description: 'Of a round trip on the direct path, from 0 to 1.' }),
  hub_rtt_ms: Nullable(Type.Number(), { description: "The sum of both gateways' round trips to the hub." }),
};

/** In a member's report. */
export const ReportedWay = Type.Object({
  site_id: Type.String(),
  peer_id: Type.String(),
  reason: Type.Enum(REASONS),
  ...observed,
});

export const Way = Type.Object(
  {
    way: Type.Enum(['direct', 'hub']),
    reason: Type.String({ description: `One of ${REASONS.map((one) => `\`${one}\``).join(', ')}.` }),
    text: Type.String(),
    rtt_ms,
  },
  { ...strict, description: 'Whether the traffic between two branches takes a direct path, and why.' },
);

export const PairWays = Type.Optional(
  Type.Array(
    Type.Object(
      {
        site_ids: Type.Array(Type.String(), {
          description: 'The site whose gateway reports it, and the far site.',
        }),
        sites: Type.Array(Type.String(), { description: 'Their names.' }),
        ...Way.properties,
        ...observed,
      },
      strict,
    ),
    {
      description:
        'The pairs of branches that have had traffic lately, or have a link. Any other pair takes the hub. A limited member lists only its own pairs, and so does a response about the past.',
    },
  ),
);
