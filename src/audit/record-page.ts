/**
 * A page of a member's record: a stretch of its log that the member signs for a full member (ops/docs/audit-format.md). It has the
 * local events whole. Changes are only named, because the full member holds them. With the time of arrival of both, the pages
 * are enough to build the member's log again. Pure.
 */
import { hash as digest, type KeyObject } from 'node:crypto';
import { type Static, Type } from 'typebox';
import { Compile } from 'typebox/compile';
import { PeerIdField } from '../../events/catalogue/fields.ts';
import type { LogReader, SignedPage } from '../../events/log/contract.ts';
import { GENESIS_HASH, hashPreimage, linkFault } from '../../events/proof/chain.ts';
import { type Signer, signatureBytes, verify } from '../../events/proof/ed25519.ts';
import { envelopeFaults, streamOf } from '../../events/schema-check.ts';
import type { Hlc, PeerId, Position } from '../vocabulary/brand.ts';
import { parseBounded } from '../vocabulary/json-limits.ts';
import { ZERO_HLC } from '../vocabulary/time/hlc.ts';
import type { EventBody } from './format.ts';

/** A page ends once it has so many events, or characters. Either takes about 5 ms to write or to check. */
const PAGE_EVENTS = 1_024;
const PAGE_LENGTH = 64 * 1_024;
/** The last event of a page may have the largest data. */
export const MAX_PAGE_LENGTH = 512 * 1_024;

const Count = Type.Integer({ minimum: 0, maximum: 2 ** 47 });
const Hash = Type.String({ pattern: '^[0-9a-f]{64}$' });
/** One event of a log: its position, the time at which it was stored there, and its hash. */
export const Mark = Type.Tuple([Count, Count, Hash]);
export type Mark = Static<typeof Mark>;

const Head = Type.Object({
  kind: Type.Literal('page'),
  peer_id: PeerIdField,
  after: Mark,
  /** The log had no later event. */
  is_last: Type.Boolean(),
});
const Changes = Type.Object({
  kind: Type.Literal('changes'),
  recorded_ms: Count,
  origin: PeerIdField,
  first_seq: Type.Integer({ minimum: 1, maximum: 2 ** 47 }),
  count: Type.Integer({ minimum: 1, maximum: PAGE_EVENTS }),
  /** Of the last one. */
  hash: Hash,
});
export type Changes = Static<typeof Changes> & { readonly origin: PeerId };
const [isHead, isChanges] = [Compile(Head), Compile(Changes)];
const EVENT_LINE = /^\{"kind":"event","recorded_ms":(\d{1,14}),"event":(.*)\}$/s;

export interface LocalLine {
  readonly kind: 'event';
  readonly recorded_ms: number;
  readonly body: EventBody;
  readonly text: string;
  readonly hash: string;
}

/** The end of a record so far: its last event, and its last local event. */
export interface RecordEnd {
  readonly mark: Mark;
  readonly local: { readonly seq: number; readonly hash: string; readonly hlc: Hlc };
}

export const RECORD_START: RecordEnd = {
  mark: [0, 0, GENESIS_HASH],
  local: { seq: 0, hash: GENESIS_HASH, hlc: ZERO_HLC },
};

export interface Page {
  readonly lines: readonly (LocalLine | Changes)[];
  readonly end: RecordEnd;
  readonly isLast: boolean;
}

const pageMessage = (text: string): Uint8Array =>
  Buffer.concat([Buffer.from('arctic/record-page/v1\0'), digest('sha256', text, 'buffer')]);

type OwnLog = Pick<LogReader, 'origin' | 'head' | 'rows'>;

export function hasMark(log: OwnLog, [position, recordedMs, hash]: Mark): boolean {
  if (position === 0) return true;
  const [[row] = []] = log.rows({ after: (position - 1) as Position, limit: 1 });
  return row?.[1] === recordedMs && row[4] === hash;
}

/** The page that follows a mark of this log. Undefined if no event does. */
export function writePage(log: OwnLog, after: Mark, signer: Pick<Signer, 'sign'>): SignedPage | undefined {
  const lines: (string | Changes)[] = [];
  let [last, length] = [after[0], 0];
  const isFull = (): boolean => last - after[0] >= PAGE_EVENTS || length >= PAGE_LENGTH;
  for (const rows of log.rows({ after: after[0] as Position })) {
    for (const [position, recorded_ms, , text, hash] of rows) {
      if (isFull()) break;
      const { origin, stream, seq } = JSON.parse(text) as EventBody;
      const run = lines.at(-1);
      last = position;
      if (stream === 'local') {
        lines.push(`{"kind":"event","recorded_ms":${recorded_ms},"event":${text}}`);
        length += text.length;
      } else if (typeof run === 'object' && run.origin === origin && run.recorded_ms === recorded_ms)
        Object.assign(run, { count: run.count + 1, hash });
      else lines.push({ kind: 'changes', recorded_ms, origin, first_seq: seq, count: 1, hash });
    }
    if (isFull()) break;
  }
  if (lines.length === 0) return undefined;
  const text = [{ kind: 'page', peer_id: log.origin, after, is_last: last === log.head }, ...lines]
    .map((line) => `${typeof line === 'string' ? line : JSON.stringify(line)}\n`)
    .join('');
  return { text, signature: Buffer.from(signer.sign(pageMessage(text))).toString('base64') };
}

function readLine(line: string): LocalLine | Changes | undefined {
  const [, recorded, text] = EVENT_LINE.exec(line) ?? [];
  const value = parseBounded(text ?? line);
  if (text === undefined) return isChanges.Check(value) ? (value as Changes) : undefined;
  const hash = hashPreimage(text);
  if (typeof value !== 'object' || envelopeFaults({ ...value, hash, signature: null }).length > 0)
    return undefined;
  return { kind: 'event', recorded_ms: Number(recorded), body: value as EventBody, text, hash };
}

/** Checks that a member has signed the page as the continuation of a record. Returns the fault as a text. */
export function readPage(
  { text, signature }: SignedPage,
  member: { readonly id: PeerId; readonly key: KeyObject },
  before: RecordEnd,
): Page | string {
  if (text.length > MAX_PAGE_LENGTH || !verify(member.key, pageMessage(text), signatureBytes(signature)))
    return 'the member has not signed it';
  // A reader of lines would alter these, and the page would no longer verify.
  if (/[\r\t]/.test(text)) return 'it has control characters';
  const [first = '', ...rest] = text.split('\n', PAGE_EVENTS + 3);
  const head = parseBounded(first);
  if (!isHead.Check(head) || head.peer_id !== member.id || rest.pop() !== '' || rest.length === 0)
    return 'it is not a page of this member';
  if (String(head.after) !== String(before.mark)) return 'it does not continue the page before it';
  const lines: (LocalLine | Changes)[] = [];
  let { mark, local } = before;
  for (const line of rest.map(readLine)) {
    if (line === undefined) return `its line ${lines.length + 2} cannot be read`;
    if (line.kind === 'event') {
      const { seq, hlc, type } = line.body;
      const fault = linkFault({ origin: member.id, stream: 'local', ...local }, line.body);
      if (fault !== undefined || streamOf(type) === 'config')
        return `event ${seq}: ${fault ?? 'it is not a local event'}`;
      local = { seq, hash: line.hash, hlc };
    }
    mark = [mark[0] + (line.kind === 'event' ? 1 : line.count), line.recorded_ms, line.hash];
    lines.push(line);
  }
  const events = mark[0] - before.mark[0];
  if (events > PAGE_EVENTS) return `it has more than ${PAGE_EVENTS} events`;
  // The next page is fetched at once, so short ones would let a member cause many writes.
  if (!head.is_last && events < PAGE_EVENTS && text.length < PAGE_LENGTH) return 'it ends early';
  return { lines, end: { mark, local }, isLast: head.is_last };
}
