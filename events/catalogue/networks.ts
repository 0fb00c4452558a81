import { Type } from 'typebox';
import { CidrField, PeerIdField, ServiceIdField } from './fields.ts';

const strict = { additionalProperties: false } as const;
const Interface = Type.String({ maxLength: 64 });
const Address = Type.String({ maxLength: 64 });

/** The networks and the taken parts together fit into one event. */
export const MAX_RECORDED = { networks: 500, taken: 300, peers: 16, rules: 50 };

/** projections/desired/local-networks.ts explains the fields. */
export const RecordedNetwork = Type.Object(
  {
    interface: Interface,
    address: Address,
    cidr: CidrField,
    leads_to: Type.Array(PeerIdField, {
      maxItems: MAX_RECORDED.peers,
      description: 'Only the exits of the routes to exactly this network.',
    }),
    is_uplink: Type.Optional(Type.Literal(true)),
    next_hops: Type.Optional(Type.Array(Address)),
    is_main: Type.Optional(Type.Literal(true)),
  },
  strict,
);

/** The whole state, so one event answers for a moment. It holds until the next one, also across a restart. */
export const NetworksChanged = Type.Object(
  {
    networks: Type.Array(RecordedNetwork, { maxItems: MAX_RECORDED.networks }),
    /** The parts of routes that these networks take, although the service seems meant to carry them. */
    taken: Type.Array(
      Type.Object(
        {
          service_id: ServiceIdField,
          on_failure: Type.Enum(['direct', 'reject']),
          cidr: CidrField,
          interface: Interface,
        },
        strict,
      ),
      { maxItems: MAX_RECORDED.taken },
    ),
  },
  strict,
);

/** All rules of other programs that come before Arctic's, or that test bits of its marks. */
export const RoutingRulesChanged = Type.Object(
  { rules: Type.Array(Type.String({ maxLength: 500 }), { maxItems: MAX_RECORDED.rules }) },
  strict,
);
