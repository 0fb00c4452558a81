import type { NftExpression, NftRule } from '../contract.ts';
import type { NetlinkSocket } from '../netlink/socket.ts';
import { decode, dump } from './requests.ts';
import { limitObjectSchema, NFT_MSG } from './schema.ts';

const NFT_OBJECT_LIMIT = 4;

const namesLimit = ({ name, data }: NftExpression): boolean =>
  name === 'objref' && data?.['type'] === NFT_OBJECT_LIMIT;

/** Replaces each `limit name` in the chains by the limit itself. */
export async function inlineLimits(
  socket: NetlinkSocket,
  family: number,
  table: string,
  chains: readonly { rules: NftRule[] }[],
): Promise<void> {
  const users = chains.filter(({ rules }) => rules.some(({ expressions }) => expressions.some(namesLimit)));
  if (users.length === 0) return;
  const limits = new Map<unknown, NftExpression>();
  await dump(
    socket,
    NFT_MSG.getObject,
    family,
    `read limits of table ${table}`,
    limitObjectSchema,
    { table, type: NFT_OBJECT_LIMIT },
    (message) => {
      const { name, data = {} } = decode(limitObjectSchema, message);
      limits.set(name, { name: 'limit', data });
    },
  );
  const inline = (one: NftExpression) => (namesLimit(one) && limits.get(one.data?.['name'])) || one;
  for (const chain of users)
    chain.rules = chain.rules.map((rule) => ({ ...rule, expressions: rule.expressions.map(inline) }));
}
