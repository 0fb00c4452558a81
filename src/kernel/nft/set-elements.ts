/** The elements of one set as the kernel holds them: read, or compared with what they should be. */

import { createHash, type Hash } from 'node:crypto';
import { forEachOf, inSlices, sorting } from '../../scheduling/slices.ts';
import type { NftDeviation, NftElement, NftExpectedSet } from '../contract.ts';
import { KernelError } from '../contract.ts';
import type { Of } from '../netlink/codec.ts';
import type { NetlinkSocket, ReceivedMessage } from '../netlink/socket.ts';
import { canonicalElements } from './canonical.ts';
import { readElements } from './elements.ts';
import { dump, GENERIC_HEADER } from './requests.ts';
import { elementsSchema, NFT_MSG, type setSchema } from './schema.ts';

/** Dumps of a set that is being reorganised before we give up. */
const ATTEMPTS = 20;
/** Milliseconds; 100,000 elements are rehashed in some 20. */
const REHASH_PAUSE = 5;

/** Where the elements of one set are read. */
export interface SetSource {
  readonly socket: NetlinkSocket;
  readonly family: number;
  readonly table: string;
  readonly head: Of<typeof setSchema>;
  /** How many elements there are, where the kernel tells. */
  readonly count: number | undefined;
}

/**
 * The kernel walks a set anew for every datagram and skips what it gave before. When its hash table grows meanwhile
 * (it does so some time after a commit) the order changes: elements come twice and as many not at all, and no flag says
 * so. So a dump counts only when no key came twice and, where the kernel tells (6.16), the number is right.
 */
export async function readAll(source: SetSource): Promise<readonly NftElement[]> {
  return untilSettled(source, async (each) => {
    const elements: NftElement[] = [];
    await each((element) => elements.push(element));
    const unique = canonicalElements(await inSlices(sorting(elements, (a, b) => (a.key < b.key ? -1 : 1))));
    // The kernel's count leaves out the catch-all.
    const count = unique.length - Number(unique[0]?.key === '!');
    const complete = unique.length === elements.length && (source.count ?? count) === count;
    return complete ? unique : undefined;
  });
}

/** By table: SHA-256 of the dump that held exactly the expected elements. The same dump again needs no lookups. */
const verified = new WeakMap<NftExpectedSet, Map<string, string>>();

/** How the elements differ from what is expected; undefined: they do not. */
export async function compareElementsOf(
  source: SetSource,
  expected: NftExpectedSet,
): Promise<NftDeviation | undefined> {
  const digests = verified.get(expected) ?? new Map<string, string>();
  verified.set(expected, digests);
  if (digests.has(source.table) && (await digestElements(source)) === digests.get(source.table))
    return undefined;
  const { deviation } = await untilSettled(source, async (each) => {
    const seen = new Uint8Array(expected.elements.size);
    let right = 0;
    const foreign = new Map<string, NftElement>();
    const hash = createHash('sha256');
    let count = 0;
    await each((element) => {
      count += 1;
      const wanted = expected.elements.find(element.key);
      if (
        wanted === undefined ||
        wanted.element.data !== element.data ||
        wanted.element.comment !== element.comment
      )
        foreign.set(element.key, element);
      else if (seen[wanted.index] === 0) {
        seen[wanted.index] = 1;
        right += 1;
      }
    }, hash);
    if (right + foreign.size !== count || (source.count ?? count) !== count) return undefined;
    if (foreign.size === 0 && right === expected.elements.size) {
      digests.set(source.table, hash.digest('hex'));
      return { deviation: undefined };
    }
    const missing: NftElement[] = [];
    await inSlices(forEachOf(expected.elements.values(), (one, index) => seen[index] || missing.push(one)));
    return { deviation: { set: expected.name, missing, foreign: [...foreign.values()] } };
  });
  return deviation;
}

/** Of one dump as it comes. While nothing is changed the kernel sends the same elements in the same order. */
async function digestElements(source: SetSource): Promise<string> {
  const hash = createHash('sha256');
  await dumpElements(source, (message) => hash.update(elementBytes(message)));
  return hash.digest('hex');
}

type Each = (onElement: (element: NftElement) => void, hash?: Hash) => Promise<void>;

/** Reads the elements until a dump was whole, as `attempt` judges (undefined: it was not). */
async function untilSettled<T>(
  source: SetSource,
  attempt: (each: Each) => Promise<T | undefined>,
): Promise<T> {
  for (let tries = 1; tries <= ATTEMPTS; tries += 1) {
    const result = await attempt((onElement, hash) =>
      dumpElements(source, (message) => {
        hash?.update(elementBytes(message));
        readElements(message.bytes, message.start + GENERIC_HEADER, message.end, onElement);
      }),
    );
    if (result !== undefined) return result;
    // The generation may have moved on as well; the reader above finds out.
    await new Promise((resolve) => setTimeout(resolve, REHASH_PAUSE * tries));
  }
  throw new KernelError('EINTR', 4, elementsSubject(source), 'the set is being reorganized');
}

const elementsSubject = ({ head }: SetSource): string => `read elements of set ${head.name ?? ''}`;

function dumpElements(source: SetSource, onMessage: (message: ReceivedMessage) => void): Promise<void> {
  const { socket, family, table, head } = source;
  const value = { table, set: head.name ?? '' };
  const subject = elementsSubject(source);
  return dump(socket, NFT_MSG.getSetElements, family, subject, elementsSchema, value, onMessage);
}

/** Without the header, which carries the generation. */
const elementBytes = ({ bytes, start, end }: ReceivedMessage): Buffer =>
  bytes.subarray(start + GENERIC_HEADER, end);
