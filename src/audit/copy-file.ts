/** A copy of a member's record as a file of an audit bundle (ops/docs/audit-format.md). The holder seals it, so nobody else can shorten it. */
import { createHash, type Hash } from 'node:crypto';
import { Type } from 'typebox';
import { Compile } from 'typebox/compile';
import { PeerIdField } from '../../events/catalogue/fields.ts';
import { type Signer, signatureBytes, verify } from '../../events/proof/ed25519.ts';
import { keyOf } from '../../events/proof/signed-note.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { parseBounded } from '../vocabulary/json-limits.ts';
import { MAX_VERSIONS } from './copies.ts';
import type { Copy } from './copy-log.ts';
import { type HeldEvents, type HeldPage, heldEventsOf } from './held-times.ts';
import { type Mark, RECORD_START, type RecordEnd, readPage } from './record-page.ts';

const COPY_FORMAT = 'arctic-copy/1';
const Count = Type.Integer({ minimum: 0, maximum: 2 ** 47 });
const Signature = Type.String({ pattern: '^[A-Za-z0-9+/]{86}==$' });
const isHeader = Compile(
  Type.Object({
    kind: Type.Literal('copy'),
    format: Type.Literal(COPY_FORMAT),
    peer_id: PeerIdField,
    holder: PeerIdField,
  }),
);
/** Follows the lines of a page. */
const isHeld = Compile(
  Type.Object({
    kind: Type.Literal('held'),
    parent: Count,
    until_ms: Count,
    window_ms: Type.Optional(Type.Tuple([Count, Count])),
    signature: Signature,
  }),
);
const isSeal = Compile(Type.Object({ kind: Type.Literal('seal'), signature: Signature }));

const sealMessage = (sum: Hash): Uint8Array =>
  Buffer.concat([Buffer.from('arctic/record-copy/v1\0'), sum.digest()]);

export function* writeCopyFile(
  copy: Pick<Copy, 'member' | 'pageOf'>,
  pages: number,
  holder: { readonly peerId: PeerId } & Pick<Signer, 'sign'>,
): Generator<string> {
  const sum = createHash('sha256');
  function summed(text: string, line: object): string {
    const all = `${text}${JSON.stringify(line)}\n`;
    sum.update(all);
    return all;
  }
  yield summed('', { kind: 'copy', format: COPY_FORMAT, peer_id: copy.member, holder: holder.peerId });
  for (let number = 1; number <= pages; number += 1) {
    const { text, parent, until, window, signature } = copy.pageOf(number);
    yield summed(text, { kind: 'held', parent, until_ms: until, window_ms: window, signature });
  }
  const signature = Buffer.from(holder.sign(sealMessage(sum))).toString('base64');
  yield `${JSON.stringify({ kind: 'seal', signature })}\n`;
}

export interface CopyFile extends Copy {
  readonly holder: PeerId;
  /** The last page of each version of the record, oldest first. */
  readonly versions: readonly { readonly page: number; readonly mark: Mark; readonly until: number }[];
  /** The events of the version that ends with this page, in order. */
  eventsUpTo(page: number): readonly HeldEvents[];
}

export interface CopyKeys {
  /** Base64, as the collector's history has it. */
  readonly member: string;
  /** Undefined unless the peer is a full member. */
  holder(id: PeerId): string | undefined;
}

/** Verifies every page and the seal, and holds the pages in memory. Returns the first fault as a text. */
export async function readCopyFile(
  lines: AsyncIterable<string>,
  id: PeerId,
  keys: CopyKeys,
): Promise<CopyFile | string> {
  const key = keyOf(Buffer.from(keys.member, 'base64'))?.object;
  if (key === undefined) return `the collector's history has no key of ${id}`;
  const sum = createHash('sha256');
  const pages: (HeldPage & { readonly end: RecordEnd; readonly events: readonly HeldEvents[] })[] = [];
  let holder: PeerId | undefined;
  let [text, isSealed] = ['', false];
  for await (const line of lines) {
    const own = /^\{"kind":"(copy|held|seal)"/.test(line) ? parseBounded(line) : undefined;
    if (isSealed) return 'it has lines after its seal';
    if (holder === undefined) {
      if (!isHeader.Check(own) || own.peer_id !== id) return `it is not a copy of the record of ${id}`;
      holder = own.holder as PeerId;
    } else if (isSeal.Check(own)) {
      const by = keyOf(Buffer.from(keys.holder(holder) ?? '', 'base64'))?.object;
      if (text !== '' || by === undefined || !verify(by, sealMessage(sum), signatureBytes(own.signature)))
        return 'it is not sealed by a full member';
      isSealed = true;
      continue;
    } else if (isHeld.Check(own)) {
      const { parent, until_ms: until, window_ms: window, signature } = own;
      const number = pages.length + 1;
      const before = parent === 0 ? RECORD_START : pages[parent - 1]?.end;
      const page = before ? readPage({ text, signature }, { id, key }, before) : 'its parent is missing';
      if (typeof page === 'string') return `page ${number}: ${page}`;
      const held = { number, parent, until, window, text, signature };
      pages.push({ ...held, end: page.end, events: heldEventsOf(page, held) });
      text = '';
    } else text += `${line}\n`;
    sum.update(`${line}\n`);
  }
  if (!isSealed || holder === undefined || pages.length === 0) return 'it ends without its seal';
  const versions = pages.flatMap(({ number, end, until }) =>
    pages[number]?.parent === number ? [] : { page: number, mark: end.mark, until },
  );
  if (versions.length > MAX_VERSIONS) return `it has more than ${MAX_VERSIONS} versions of the record`;
  const pageOf = (number: number) => pages[number - 1] as HeldPage;
  return {
    member: id,
    publicKey: keys.member,
    holder,
    versions,
    pageOf,
    parentOf: (at) => pageOf(at).parent,
    eventsUpTo(last) {
      const all = [];
      for (let page = pages[last - 1]; page !== undefined; page = pages[page.parent - 1])
        all.push(page.events);
      return all.reverse().flat();
    },
  };
}
