import { isMadeOfKey } from '../../events/proof/peer-id.ts';
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { StampReader, StampWriter } from '../snapshots/snapshot-codec.ts';
import { compareStamps, type Stamp } from './stamp.ts';

/**
 * What the log says about one peer's key. No clock decides, for whoever writes an event chooses its clock: an id that is made
 * of a key settles it alone; an older peer's own registration, which came verified in its own chain, beats what others say of it;
 * and others that contradict each other are not believed at all.
 */
export class KeyClaims {
  readonly #peer: PeerId;
  #own: { readonly stamp: Stamp; readonly key: string } | undefined;
  readonly #admitted = new Set<string>();

  constructor(peer: PeerId) {
    this.#peer = peer;
  }

  /** The peer's own word; in its own chain the first one stands. */
  register(key: string, stamp: Stamp): void {
    if (this.#own === undefined || compareStamps(stamp, this.#own.stamp) < 0) this.#own = { stamp, key };
  }

  /** A member's word. */
  admit(key: string): void {
    this.#admitted.add(key);
  }

  /**
   * The key that counts. `forked`: the peer's history ends early, perhaps before its own registration, and then nobody else's word
   * takes the place of that: one member can say both.
   */
  believed(forked: boolean): string | undefined {
    if (this.#own !== undefined) return this.#own.key;
    const [only, another] = this.#admitted;
    return another === undefined && (!forked || isMadeOfKey(this.#peer)) ? only : undefined;
  }

  /** Every key that members gave it. */
  get stated(): readonly string[] {
    return [...this.#admitted].sort();
  }

  dump(stamps: StampWriter): unknown[] {
    return [stamps.index(this.#own?.stamp), this.#own?.key ?? null, [...this.#admitted]];
  }

  load([index, key, admitted]: readonly unknown[], stamps: StampReader): void {
    const stamp = stamps.at(index as number);
    if (stamp !== undefined) this.#own = { stamp, key: key as string };
    for (const one of admitted as readonly string[]) this.#admitted.add(one);
  }
}
