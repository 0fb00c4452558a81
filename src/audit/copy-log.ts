/** Builds a member's log again from a copy of its record, so that every question about the past works on it. */
import type Database from 'better-sqlite3';
import { type LogReader, MAX_TRANSACTION } from '../../events/log/contract.ts';
import { chainKey } from '../../events/log/heads.ts';
import { publicKeyObject } from '../../events/proof/ed25519.ts';
import { forEachOf, inSlices, type Work } from '../scheduling/slices.ts';
import type { Hlc, PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { MAX_SKEW_MS } from '../vocabulary/time/hlc.ts';
import type { EventBody } from './format.ts';
import { type HeldEvents, type HeldPage, heldEventsOf } from './held-times.ts';
import { createLogBuilder, standIn } from './log-builder.ts';
import { type Changes, RECORD_START, readPage } from './record-page.ts';

/** A copy in a holder's log, or in a file. */
export interface Copy {
  readonly member: PeerId;
  /** Base64. */
  readonly publicKey: string;
  pageOf(number: number): HeldPage;
  parentOf(number: number): number;
}

/** The log of a host that holds the cluster's changes. */
export type ChangeSource = Pick<LogReader, 'chainRows' | 'chains'>;

const NOBODY = { kind: 'system', id: null, address: null } as const;

/**
 * @param last the last page of the wanted version of the record
 * @param db a new log of that member
 * @throws ArcticError if a page does not verify
 */
export async function buildCopyLog(
  copy: Copy,
  last: number,
  changes: ChangeSource,
  db: Database.Database,
): Promise<void> {
  const member = { id: copy.member, key: publicKeyObject(Buffer.from(copy.publicKey, 'base64')) };
  const builder = createLogBuilder(db, `the copy of ${member.id}`);
  const next = (): number => (builder.last()?.position ?? 0) + 1;
  const heldEvents: HeldEvents[] = [];
  let unknown = 0;

  /** A fork or a rewind may have left the member with changes that the source lacks. False if the log cannot go on. */
  function* addChanges({ origin, first_seq, count, hash, recorded_ms: recordedAt }: Changes): Work<boolean> {
    if (first_seq !== builder.lengthOf(chainKey(origin, 'config')) + 1) return false;
    const rows = changes.chainRows(origin, 'config', first_seq, count);
    if (rows[count - 1]?.[4] === hash) {
      yield* forEachOf(rows, ([, , , text, hash, signature]) =>
        builder.add({
          position: next(),
          recordedAt,
          body: JSON.parse(text) as EventBody,
          text,
          hash,
          signature,
        }),
      );
      return true;
    }
    unknown += count;
    const hlc = `${recordedAt.toString(16).padStart(12, '0')}.0000` as Hlc;
    const known = {
      origin,
      stream: 'config',
      hlc,
      type: 'change.unknown',
      entity: origin,
      actor: NOBODY,
    } as const;
    for (let at = 0; at < count && unknown <= MAX_TRANSACTION; at += 1)
      builder.add(standIn({ position: next(), recordedAt, hash }, { ...known, seq: first_seq + at }));
    return unknown <= MAX_TRANSACTION;
  }

  /** Returns the time up to which the log is whole. */
  function* adding(): Work<number> {
    const numbers: number[] = [];
    for (let number = last; number > 0; number = copy.parentOf(number))
      if (numbers.push(number) % 128 === 0) yield;
    let [end, until] = [RECORD_START, 0];
    for (const number of numbers.reverse()) {
      const held = copy.pageOf(number);
      const page = readPage(held, member, end);
      if (typeof page === 'string')
        throw new ArcticError(
          'UNAVAILABLE',
          `page ${number} of the copy of ${member.id} is damaged: ${page}.`,
        );
      heldEvents.push(...heldEventsOf(page, held));
      for (const line of page.lines) {
        if (line.kind === 'event') {
          const { recorded_ms: recordedAt, body, text, hash } = line;
          builder.add({ position: next(), recordedAt, body, text, hash, signature: null });
        } else if (!(yield* addChanges(line))) return Math.min(held.until, line.recorded_ms);
        yield;
      }
      [end, until] = [page.end, held.until];
    }
    // The holder's clock dates the end, and the member's its events.
    return end.mark[1] - until < MAX_SKEW_MS ? Math.max(until, end.mark[1]) : until;
  }

  const until = await inSlices(adding());
  const keys = Object.fromEntries(changes.chains().map(({ origin, publicKey }) => [origin, publicKey]));
  await builder.finish({ ...keys, [member.id]: copy.publicKey }, until);
  await inSlices(builder.fixCorrections(heldEvents));
}
