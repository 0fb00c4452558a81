/** Reads a set that rules fill. It never holds still, so no dump of it is exact. */
import { KernelError, type NftDataType, type NftElement, type NftSet, type NftTable } from '../contract.ts';
import type { NetlinkSocket } from '../netlink/socket.ts';
import { keyLayout } from './data-types.ts';
import { readElements } from './elements.ts';
import { dump, GENERIC_HEADER } from './requests.ts';
import { elementsSchema, familyNumber, NFT_MSG } from './schema.ts';

/** A dump skips a key when an earlier one expires meanwhile. */
const DUMPS = 2;

export async function readTimedKeys(
  socket: NetlinkSocket,
  { family, name }: Pick<NftTable, 'family' | 'name'>,
  set: NftSet,
): Promise<readonly NftElement[]> {
  const digits = 2 * keyLayout(set.keyTypes as readonly NftDataType[]).length;
  const found = new Map<string, NftElement>();
  const subject = `read elements of set ${set.name}`;
  const request = { table: name, set: set.name };
  for (let round = 0; round < DUMPS; round += 1)
    await dump(
      socket,
      NFT_MSG.getSetElements,
      familyNumber(family),
      subject,
      elementsSchema,
      request,
      (message) =>
        readElements(message.bytes, message.start + GENERIC_HEADER, message.end, ({ key }) => {
          if (key.length === digits) found.set(key, { key });
        }),
    ).catch((error: unknown) => {
      if (!(error instanceof KernelError && ['ENOENT', 'EINTR'].includes(error.code))) throw error;
    });
  return [...found.values()];
}
