import { isDeepStrictEqual } from 'node:util';
import type { Observed } from './contract.ts';

/** Holds an observation. Setting an equal value changes nothing. */
export function observed<T>(initial: T): Observed<T> & { set(next: T): void } {
  const listeners = new Set<() => void>();
  let value = initial;
  return {
    current: () => value,
    onChanged(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    set(next) {
      if (isDeepStrictEqual(next, value)) return;
      value = next;
      for (const listener of listeners) listener();
    },
  };
}
