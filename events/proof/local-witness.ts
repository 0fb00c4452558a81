/** Both sides of witnessing local events: this host's checkpoints, and its cosignatures under those of its peers. */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { Clock } from '../../src/vocabulary/clock.ts';
import type { AnyNewEvent } from '../envelope.ts';
import type { CheckpointLog } from '../log/contract.ts';
import { localSize } from '../log/local-chain.ts';
import { decideLoss } from '../log/lost-events.ts';
import { witnessName } from './checkpoint.ts';
import { proveConsistency, type TreeHead } from './consistency.ts';
import type { Signer } from './ed25519.ts';
import {
  cosignedKey,
  follows,
  formatLocalCheckpoint,
  heldKey,
  type LocalCheckpoint,
  localLogName,
  MAX_CHECKPOINT_SKEW_MS,
  readLocalCheckpoint,
  replacing,
} from './local-checkpoint.ts';
import { createLocalTree } from './local-tree.ts';
import { cosign, formatNote, keyOf, parseNote, signNote, verifyCosignature } from './signed-note.ts';

export interface Offer {
  readonly note: string;
  /** Hashes in base64: the tree of the note begins with the one that the witness holds. */
  readonly proof: readonly string[];
}

/** A checkpoint of this host that a witness holds. */
export interface Held extends LocalCheckpoint {
  /** The log has other events, or fewer. */
  readonly isLost: boolean;
}

export interface LocalWitness {
  /** Hashes some events. False while more are left; `offer` and `examine` would then take long. */
  advance(): boolean;
  /** Signs the checkpoint that follows the one a witness holds. Undefined without local events. */
  offer(held: Held | undefined, withConfig: boolean): Offer | undefined;
  /**
   * Compares a witness's note with the log, and calls `record` for each loss that it proves and the log has not recorded.
   * Undefined if this host has not signed the note.
   */
  examine(witness: PeerId, note: string, record: (event: AnyNewEvent) => void): Held | undefined;
  /** Stores the cosignature of an offer. False if the answer has none that verifies. */
  collect(witness: PeerId, publicKey: Uint8Array, offer: Offer, answer: string): boolean;
  /** Cosigns a peer's offer if it follows the last one. Returns the note that this host holds afterwards. */
  answer(origin: PeerId, publicKey: Uint8Array, offer: Offer | undefined): string | undefined;
}

interface Deps {
  readonly log: CheckpointLog;
  readonly signer: Signer;
  readonly clock: Pick<Clock, 'now'>;
  /** The tree over all `config` events of an origin; undefined until they are hashed. */
  readonly configOf: (origin: PeerId) => TreeHead | undefined;
}

const isSame = (a: TreeHead, b: TreeHead | undefined): boolean =>
  a.size === b?.size && Buffer.compare(a.root, b.root) === 0;

export function createLocalWitness({ log, signer, clock, configOf }: Deps): LocalWitness {
  const { origin } = log;
  const { advance, subtree } = createLocalTree(log);

  return {
    advance,
    offer(held, withConfig) {
      const size = localSize(log);
      if (size === 0) return undefined;
      const time = Math.floor(clock.now());
      const text = formatLocalCheckpoint({
        origin,
        size,
        root: subtree(0, size),
        time,
        since: held?.since ?? time,
        replaced: held?.isLost ? replacing(held) : (held?.replaced ?? 0),
        config: withConfig ? configOf(origin) : undefined,
      });
      const proof = held === undefined || held.isLost ? [] : proveConsistency(subtree, held.size, size);
      return {
        note: formatNote({ text, signatures: [signNote(text, localLogName(origin), signer)] }),
        proof: proof.map((hash) => Buffer.from(hash).toString('base64')),
      };
    },
    examine(witness, text, record) {
      const signed = readLocalCheckpoint(text, origin, signer.publicKey);
      if (signed === undefined) return undefined;
      const { note: given, ...held } = signed;
      const { size, time, replaced } = held;
      const isLost = size > localSize(log) || !isSame(held, { size, root: subtree(0, size) });
      // Ed25519 is deterministic, so this is the note without any line that the witness has added.
      const note = formatNote({
        text: given.text,
        signatures: [signNote(given.text, localLogName(origin), signer)],
      });
      // A second loss may have taken the record of the first.
      const lost = [
        ...(isLost ? [{ time, size }] : []),
        ...(replaced > 0 ? [{ time: replaced, size: undefined }] : []),
      ];
      for (const one of lost) {
        const event = decideLoss(log, { witness, note, ...one }, clock.now());
        if (event !== undefined) record(event);
      }
      return { ...held, isLost };
    },
    collect(witness, publicKey, offer, answer) {
      const [own, theirs, key] = [parseNote(offer.note), parseNote(answer), keyOf(publicKey)];
      if (own === undefined || key === undefined) return false;
      const name = witnessName(witness);
      const line = theirs?.signatures.find((one) => one.name === name);
      if (line === undefined || verifyCosignature(own.text, line, name, key) === undefined) return false;
      log.meta.set(
        cosignedKey(witness),
        formatNote({ text: own.text, signatures: [...own.signatures, line] }),
      );
      return true;
    },
    answer(of, publicKey, offer) {
      const stored = log.meta.get(heldKey(of));
      // One signature line keeps the stored note small, whoever sends it.
      const next = offer && readLocalCheckpoint(offer.note, of, publicKey);
      if (offer === undefined || next?.note.signatures.length !== 1) return stored;
      const held = stored === undefined ? undefined : readLocalCheckpoint(stored, of, publicKey);
      const proof = offer.proof.map((hash) => Buffer.from(hash, 'base64'));
      if (Math.abs(next.time - clock.now()) > MAX_CHECKPOINT_SKEW_MS || !follows(held, next, proof))
        return stored;
      if (next.config !== undefined && !isSame(next.config, configOf(of))) return stored;
      const { text, signatures } = next.note;
      const note = formatNote({
        text,
        signatures: [...signatures, cosign(text, witnessName(origin), signer, clock.now())],
      });
      log.meta.set(heldKey(of), note);
      return note;
    },
  };
}
