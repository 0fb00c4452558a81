/** Makes a log from the lines of a whole export, so that every question about the past works on it. Verify the export first. */

import { chainKey } from '../../events/log/heads.ts';
import { openDatabase } from '../../events/log/schema.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { timeOf } from '../vocabulary/time/hlc.ts';
import { type HeaderLine, isWhole, type LeftOutLine, splitLink, type Words } from './format.ts';
import { parseLine } from './line.ts';
import { createLogBuilder, type Held, type Misdated, standIn } from './log-builder.ts';
import { createAuditRows } from './rows.ts';

export interface Imported {
  /** By hash: the words for each event that contains the license, and of which the export has no data. */
  readonly withheld: ReadonlyMap<string, Words>;
  readonly misdated: readonly Misdated[];
}

/** The export does not state the time at which a withheld event arrived. */
function withheldEvent(
  { origin, stream, first_seq: seq, hashes: [hash = ''], withheld }: LeftOutLine,
  before: Held | undefined,
): Held {
  if (withheld === undefined) throw new ArcticError('INVALID_REQUEST', 'the export leaves events out');
  const { position, hlc, type, actor } = withheld;
  const place = { position, recordedAt: before?.recordedAt ?? timeOf(hlc), hash };
  return standIn(place, { origin, stream, seq, hlc, type, entity: 'license', actor });
}

/**
 * @param path a file that does not exist yet
 * @param isLive the exporter was a running agent, so the log is evidence up to the time of the export
 * @throws ArcticError if the export is filtered
 */
export async function importExport(
  header: HeaderLine,
  lines: AsyncIterable<string>,
  path: string,
  isLive: boolean,
): Promise<Imported> {
  if (!isWhole(header.filter))
    throw new ArcticError(
      'INVALID_REQUEST',
      'the export is filtered, so it lacks events that the answer needs. Export again without --since, --until, --type and --actor',
    );
  const { exporter: origin, keys } = header;
  const db = openDatabase(path, () => ({ origin, publicKey: keys[origin] ?? '', createdAtMs: 0 }));
  try {
    db.pragma('synchronous = OFF');
    const builder = createLogBuilder(db, path);
    const withheld = new Map<string, Words>();
    const rows = createAuditRows();
    for await (const line of lines) {
      const parsed = parseLine(splitLink(rows.take(line, undefined).row?.record ?? '')?.core ?? '');
      if (parsed?.body !== undefined) {
        const { head, body, text } = parsed;
        builder.add({
          position: head.position,
          recordedAt: Date.parse(head.recorded_at),
          body,
          text,
          hash: head.hash,
          signature: null,
        });
      } else if (parsed?.head.kind === 'signature') {
        builder.sign(chainKey(parsed.head.origin, parsed.head.stream), parsed.head.signature);
      } else if (parsed?.head.kind === 'left_out') {
        const event = withheldEvent(parsed.head, builder.last());
        if (parsed.head.withheld) withheld.set(event.hash, parsed.head.withheld.words);
        builder.add(event);
      }
    }
    await builder.finish(keys, isLive ? Date.parse(header.exported_at) : undefined, header.flapping);
    return { withheld, misdated: builder.misdated };
  } finally {
    db.close();
  }
}
