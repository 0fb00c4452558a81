/** Kernel parameters that cannot be written, as in a container. The reconcilers leave them out, and the conditions name them. */
import type { LockedSysctl, PlainSysctl, Sysctl, WantedSysctl } from './contract.ts';

export function trackLockedSysctls(plain: PlainSysctl): Sysctl {
  const byOwner = new Map<string, readonly LockedSysctl[]>();
  return {
    ...plain,
    async attainable<T extends WantedSysctl>(owner: string, wanted: readonly T[]) {
      const attainable: T[] = [];
      const locked: LockedSysctl[] = [];
      for (const one of wanted) {
        const { key, value, inherits, neededFor } = one;
        const observed = await plain.read(key);
        if (observed === undefined || observed === value || (await plain.isWritable(key)))
          attainable.push(one);
        else locked.push({ key, value, inherits, observed, neededFor });
      }
      byOwner.set(owner, locked);
      return attainable;
    },
    locked: () => [...byOwner.values()].flat(),
  };
}
