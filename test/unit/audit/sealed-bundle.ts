/** An audit bundle of 1.9 with one member and no report, sealed as its agent would. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { packBundle, writePart } from '../../../cli/audit/archive.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import {
  bundleMessage,
  FILES,
  FIRST_FORMAT,
  jsonFile,
  sealFile,
  sumsFile,
} from '../../../src/audit/bundle.ts';
import { keyOf, seedOf } from '../events/given-log.ts';
import { base64 } from './audit-lab.ts';

/** Packs the export of host 1, whose name must be `hq`, and gives the archive's path. */
export async function sealedBundle(
  parent: string,
  lines: readonly string[],
  sealed_at: string,
): Promise<string> {
  const directory = mkdtempSync(join(parent, 'bundle-'));
  const write = (name: string, text: string) =>
    writePart(name, join(directory, name.replace('/', '-')), [text]);
  const peer_id = peerIdOf(keyOf(1));
  const member = { peer_id, name: 'hq', file: 'members/hq.jsonl', missing: null };
  const index = { format: FIRST_FORMAT, collector: peer_id, since: null, until: null, members: [member] };
  const parts = [
    await write(FILES.index, jsonFile(index)),
    await write(FILES.report, ''),
    await write(FILES.routes, ''),
    await write(member.file, `${lines.join('\n')}\n`),
  ];
  const sums = await write(FILES.sums, sumsFile(new Map(parts.map(({ name, sha256 }) => [name, sha256]))));
  const sealed = { peer_id, sha256: sums.sha256, sealed_at, requested_by: 'recovery' };
  const signature = base64(createSigner(seedOf(1)).sign(bundleMessage(sealed)));
  const path = join(directory, 'audit.tar.gz');
  await packBundle(
    [...parts, sums, await write(FILES.seal, sealFile({ ...sealed, signature }))],
    sealed_at,
    path,
  );
  return path;
}
