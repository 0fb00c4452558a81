/** Reads a set that rules fill. It never holds still, so no dump of it is exact. */
import {
  KernelError,
  type NftDataType,
  type NftElement,
  type NftSet,
  type NftTable,
  type NftTally,
} from '../contract.ts';
import type { NetlinkSocket, ReceivedMessage } from '../netlink/socket.ts';
import { keyLayout } from './data-types.ts';
import { readElements } from './elements.ts';
import { decode, dump, GENERIC_HEADER } from './requests.ts';
import { elementsSchema, familyNumber, NFT_MSG } from './schema.ts';

type TableId = Pick<NftTable, 'family' | 'name'>;

/** A dump skips a key when an earlier one expires meanwhile. */
const DUMPS = 2;

const dumpSet = (
  socket: NetlinkSocket,
  { family, name }: TableId,
  set: NftSet,
  onMessage: (message: ReceivedMessage) => void,
): Promise<void> =>
  dump(
    socket,
    NFT_MSG.getSetElements,
    familyNumber(family),
    `read elements of set ${set.name}`,
    elementsSchema,
    { table: name, set: set.name },
    onMessage,
  ).catch((error: unknown) => {
    if (!(error instanceof KernelError && ['ENOENT', 'EINTR'].includes(error.code))) throw error;
  });

export async function readTimedKeys(
  socket: NetlinkSocket,
  table: TableId,
  set: NftSet,
): Promise<readonly NftElement[]> {
  const digits = 2 * keyLayout(set.keyTypes as readonly NftDataType[]).length;
  const found = new Map<string, NftElement>();
  for (let round = 0; round < DUMPS; round += 1)
    await dumpSet(socket, table, set, (message) =>
      readElements(message.bytes, message.start + GENERIC_HEADER, message.end, (element) => {
        if (element.key.length === digits) found.set(element.key, element);
      }),
    );
  return [...found.values()];
}

export async function readTallies(
  socket: NetlinkSocket,
  table: TableId,
  set: NftSet,
): Promise<readonly NftTally[]> {
  const found = new Map<string, NftTally>();
  await dumpSet(socket, table, set, (message) => {
    for (const { key, data, expiration, expression } of decode(elementsSchema, message).elements ?? []) {
      const counter = expression?.data;
      if (key?.value === undefined || counter === undefined || !('packets' in counter)) continue;
      found.set(key.value, {
        key: key.value,
        data: data?.value ?? '',
        packets: Number(counter.packets),
        bytes: Number(counter.bytes),
        idleMs: (set.timeoutMs ?? 0) - Number(expiration ?? 0),
      });
    }
  });
  return [...found.values()];
}
