import { ArcticError } from '../../vocabulary/errors.ts';

/** So much of any message is held uncounted: the connections are bounded, and a handshake in a flood still begins. */
const FREE_BYTES = 8_192;
/** Held at once beyond that, for one session or one network: four messages of the largest size, as a peer has connections. */
const BYTES_EACH = 16 * 1_048_576;
/** Held at once for everybody that has proved nothing. */
const BYTES_OF_STRANGERS = 64 * 1_048_576;

/** Bounds what is held in memory of messages that are still arriving. */
export interface HeldBytes {
  /** `key`: the session a message shows, or the network of a stranger. */
  begin(sender: { readonly key: string; readonly stranger: boolean }): Holding;
}

/** What is held of one message. */
export interface Holding {
  /** So many bytes of it are held now. RATE_LIMITED when that is too much together with all others. */
  grow(size: number): void;
  /** It has been dealt with. */
  end(): void;
}

export function createHeldBytes(): HeldBytes {
  const held = new Map<string, number>();
  let strangers = 0;
  return {
    begin({ key, stranger }) {
      let counted = 0;
      const add = (bytes: number): void => {
        const left = (held.get(key) ?? 0) + bytes;
        if (left > 0) held.set(key, left);
        else held.delete(key);
        if (stranger) strangers += bytes;
        counted += bytes;
      };
      return {
        grow(size) {
          const bytes = Math.max(0, size - FREE_BYTES) - counted;
          if (bytes <= 0) return;
          if (
            (held.get(key) ?? 0) + bytes > BYTES_EACH ||
            (stranger && strangers + bytes > BYTES_OF_STRANGERS)
          )
            throw new ArcticError(
              'RATE_LIMITED',
              'the request was not read, because too many large ones are arriving; try again in a moment.',
            );
          add(bytes);
        },
        end: () => add(-counted),
      };
    },
  };
}
