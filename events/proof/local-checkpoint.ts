/**
 * The checkpoint of a host's local events. A witness never sees these events, so it cosigns only a checkpoint that follows from
 * the last one that it holds. A host that has lost events cannot prove that, and must admit the loss in every later checkpoint.
 * The host signs the whole text, so a witness can show a loss but cannot invent one.
 */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { isPeerId } from '../../src/vocabulary/ids.ts';
import { decodeBase64 } from './base64.ts';
import { isConsistent, type TreeHead } from './consistency.ts';
import { keyOf, parseNote, type SignedNote, verifyAuthor } from './signed-note.ts';

/** Each witness gets its own. Times are milliseconds since the epoch, by the clock of the origin. */
export interface LocalCheckpoint extends TreeHead {
  readonly origin: PeerId;
  readonly time: number;
  /** The time of the first checkpoint that this witness cosigned. */
  readonly since: number;
  /** The time of the last cosigned checkpoint that the origin could not continue; 0 if there is none. */
  readonly replaced: number;
  /** The checkpoint of all `config` events that the witness holds of the origin. Absent while the two differ. */
  readonly config: TreeHead | undefined;
}

export interface SignedCheckpoint extends LocalCheckpoint {
  readonly note: SignedNote;
}

/** A witness cosigns no checkpoint whose time differs more from its own clock, ms: twice the skew that a cluster allows. */
export const MAX_CHECKPOINT_SKEW_MS = 120_000;

export const localLogName = (origin: PeerId): string => `arctic/${origin}/local`;

/** The keys in `meta` of the last checkpoint that this host has cosigned for a peer, and that a peer has cosigned for it. */
export const heldKey = (origin: PeerId): string => `witness.held.${origin}`;
export const cosignedKey = (witness: PeerId): string => `witness.cosigned.${witness}`;

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

/** The three lines of c2sp.org/tlog-checkpoint, and extension lines. */
export const formatLocalCheckpoint = (one: LocalCheckpoint): string =>
  `${localLogName(one.origin)}\n${one.size}\n${base64(one.root)}\n` +
  `time ${one.time}\nsince ${one.since}\nreplaced ${one.replaced}\n` +
  (one.config ? `config ${one.config.size} ${base64(one.config.root)}\n` : '');

const FORM =
  /^arctic\/(\w+)\/local\n([1-9]\d{0,14})\n(\S{44})\ntime (\d{1,15})\nsince (\d{1,15})\nreplaced (\d{1,15})\n(?:config ([1-9]\d{0,14}) (\S{44})\n)?$/;

const headOf = (size = '', text = ''): TreeHead | undefined => {
  const root = decodeBase64(text);
  return root?.length === 32 ? { size: Number(size), root } : undefined;
};

/** Undefined unless the text is a local checkpoint that this origin has signed. */
export function readLocalCheckpoint(
  text: string,
  origin: PeerId,
  publicKey: Uint8Array,
): SignedCheckpoint | undefined {
  const note = parseNote(text);
  const [, named, size, root, time, since, replaced, ...config] = FORM.exec(note?.text ?? '') ?? [];
  const [head, key] = [headOf(size, root), keyOf(publicKey)];
  if (!note || !head || !key || !isPeerId(named) || named !== origin) return undefined;
  if (!verifyAuthor(note, localLogName(origin), key)) return undefined;
  const times = { time: Number(time), since: Number(since), replaced: Number(replaced) };
  return { origin, ...head, ...times, config: headOf(...config), note };
}

/** The `replaced` of a checkpoint that gives this one up. It grows even if the clock has gone back. */
export const replacing = ({ time, replaced }: LocalCheckpoint): number => Math.max(time, replaced + 1);

/** Whether a witness that holds one checkpoint may cosign the next. */
export function follows(
  held: LocalCheckpoint | undefined,
  next: LocalCheckpoint,
  proof: readonly Uint8Array[],
): boolean {
  if (held === undefined) return next.since === next.time;
  if (next.since !== held.since) return false;
  return (
    next.replaced === replacing(held) || (next.replaced === held.replaced && isConsistent(held, next, proof))
  );
}
