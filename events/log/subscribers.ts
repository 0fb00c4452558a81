import type { Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import type { StoredEvent } from '../envelope.ts';
import type { LogReader } from './contract.ts';

type Listener = (events: readonly StoredEvent[]) => void;
type Preparing = (events: readonly StoredEvent[]) => Work;

export interface Subscribers {
  /** Follows from now on; `from` is the current head. Returns the unsubscriber. */
  add(from: Position, listener: Listener, preparing?: Preparing): () => void;
  /** Hands over what is stored after a position, page by page, then follows. */
  follow(after: Position, listener: Listener): () => void;
  /** Calls every subscriber. What a subscriber itself appends is delivered to all after this, so all see one order. */
  publish(events: readonly StoredEvent[]): void;
  /** Never throws. */
  readonly preparing: Preparing;
  clear(): void;
}

export function createSubscribers(
  pages: LogReader['stored'],
  onError: (error: unknown) => void,
): Subscribers {
  const all = new Set<{
    seen: number;
    readonly listener: Listener;
    readonly preparing: Preparing | undefined;
  }>();
  const queue: (readonly StoredEvent[])[] = [];
  let publishing = false;

  const register = (from: number, listener: Listener, preparing?: Preparing): (() => void) => {
    const entry = { seen: from, listener, preparing };
    all.add(entry);
    return () => void all.delete(entry);
  };

  const deliver = (events: readonly StoredEvent[]): void => {
    const last = events.at(-1)?.position ?? 0;
    for (const entry of [...all]) {
      // One that began while this batch stood in the queue has read it from the log already.
      if (entry.seen >= last || !all.has(entry)) continue;
      entry.seen = last;
      try {
        entry.listener(events);
      } catch (error) {
        onError(error);
      }
    }
  };

  return {
    add: register,
    follow(after, listener) {
      let seen: number = after;
      for (const page of pages({ after })) {
        seen = page.at(-1)?.position ?? seen;
        listener(page);
      }
      return register(seen, listener);
    },
    *preparing(events) {
      for (const { preparing } of all) {
        try {
          if (preparing !== undefined) yield* preparing(events);
        } catch (error) {
          onError(error);
        }
      }
    },
    publish(events) {
      queue.push(events);
      if (publishing) return;
      publishing = true;
      try {
        for (let next = queue.shift(); next !== undefined; next = queue.shift()) deliver(next);
      } finally {
        publishing = false;
      }
    },
    clear: () => all.clear(),
  };
}
