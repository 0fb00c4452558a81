/** Has the kernel look up one key. This costs the same in a blocklist of any size, and sees elements that rules have added. */
import { KernelError, type Nft, type NftElement } from '../contract.ts';
import type { NetlinkSocket } from '../netlink/socket.ts';
import { readElements } from './elements.ts';
import { decode, GENERIC_HEADER, get } from './requests.ts';
import { elementsSchema, familyNumber, NFT_MSG } from './schema.ts';

const NFT_SET_ELEM_CATCHALL = 2;

export async function findElement(
  socket: NetlinkSocket,
  ...[table, set, key]: Parameters<Nft['findElement']>
): ReturnType<Nft['findElement']> {
  async function ask(element: { key: { value: string } } | { flags: number }, absent: readonly string[]) {
    let found: NftElement | 'unknown' | undefined;
    const question = { table: table.name, set, elements: [element] };
    try {
      await get(
        socket,
        NFT_MSG.getSetElements,
        familyNumber(table.family),
        `look up ${key} in set ${set}`,
        elementsSchema,
        question,
        (message) => {
          const { expression, expressions = [] } = decode(elementsSchema, message).elements?.[0] ?? {};
          const decides = [expression, ...expressions].some(
            (one) => one && one.name !== 'counter' && one.name !== 'last',
          );
          readElements(message.bytes, message.start + GENERIC_HEADER, message.end, (one) => {
            found = decides ? 'unknown' : one;
          });
        },
      );
    } catch (error) {
      if (!(error instanceof KernelError && absent.includes(error.code))) throw error;
    }
    return found;
  }
  // Kernels before 5.13 have no catch-all, and refuse the question.
  return (
    (await ask({ key: { value: key } }, ['ENOENT'])) ??
    ask({ flags: NFT_SET_ELEM_CATCHALL }, ['ENOENT', 'EINVAL'])
  );
}
