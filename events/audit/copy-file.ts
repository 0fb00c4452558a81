/** A copy of a member's record as a file of an audit bundle (ops/docs/audit-format.md). The holder seals it, so nobody else can shorten it. */
import { createHash, type Hash } from 'node:crypto';
import type { PeerId } from '../brand.ts';
import type { Signer } from '../proof/ed25519.ts';
import type { Copy } from './copy-log.ts';

const COPY_FORMAT = 'arctic-copy/1';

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
    const { text, parent, until, signature } = copy.pageOf(number);
    yield summed(text, { kind: 'held', parent, until_ms: until, signature });
  }
  const signature = Buffer.from(holder.sign(sealMessage(sum))).toString('base64');
  yield `${JSON.stringify({ kind: 'seal', signature })}\n`;
}
