/** `ct timeout set`, for UDP. The rule names an object of its table. The name holds the object's values, so a table needs no list of objects. */
import type { NftChain, NftExpression } from '../contract.ts';
import type { Of, Schema } from '../netlink/codec.ts';

/** In seconds. */
export interface UdpTimeouts {
  readonly unanswered: number;
  readonly stream: number;
}

const NFT_OBJECT_CT_TIMEOUT = 7;

export const timeoutObjectSchema = {
  table: [1, 'str'],
  name: [2, 'str'],
  type: [3, 'be32'],
  data: [
    4,
    'nest',
    {
      family: [1, 'be16'],
      protocol: [2, 'u8'],
      policy: [3, 'nest', { unanswered: [1, 'be32'], stream: [2, 'be32'] }],
    },
  ],
} as const satisfies Schema;

/** It has an effect only on the first packet of a flow. */
export const setUdpTimeouts = ({ unanswered, stream }: UdpTimeouts): NftExpression => ({
  name: 'objref',
  data: { type: NFT_OBJECT_CT_TIMEOUT, name: `udp_${unanswered}_${stream}` },
});

/** The objects that these chains name. */
export function timeoutObjects(
  table: string,
  chains: readonly NftChain[],
): readonly Of<typeof timeoutObjectSchema>[] {
  const names = new Set<string>();
  for (const { rules } of chains)
    for (const { expressions } of rules)
      for (const { name, data } of expressions)
        if (name === 'objref' && data?.['type'] === NFT_OBJECT_CT_TIMEOUT) names.add(String(data['name']));
  return [...names].map((name) => {
    const [unanswered = 0, stream = 0] = name.split('_').slice(1).map(Number);
    // The kernel applies the object to both families. nft can parse its own listing only with one of them, here IPv4.
    return {
      table,
      name,
      type: NFT_OBJECT_CT_TIMEOUT,
      data: { family: 2, protocol: 17, policy: { unanswered, stream } },
    };
  });
}
