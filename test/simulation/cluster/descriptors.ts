/** The descriptors that outlive an agent, and systemd's store of them. */
import type { DescriptorStore } from '../../../src/agent/descriptor-store.ts';

export function createDescriptors() {
  const open = new Map<number, { copies: number; closed: () => void }>();
  const stored = new Map<string, number>();
  let next = 100;

  function close(fd: number): void {
    const one = open.get(fd);
    if (one !== undefined && --one.copies === 0 && open.delete(fd)) one.closed();
  }

  const store: DescriptorStore = {
    claim(name) {
      const fd = stored.get(name);
      stored.delete(name);
      return fd;
    },
    closeUnclaimed() {
      for (const name of stored.keys()) close(store.claim(name));
    },
    isAvailable: async () => true,
    async put(name, fd) {
      open.get(fd).copies += 1;
      stored.set(name, fd);
    },
  };

  return {
    store,
    close,
    /** `closed` runs when the last copy closes. */
    open(closed: () => void): number {
      open.set(++next, { copies: 1, closed });
      return next;
    },
    /** Its contents live on without it. */
    unpack: (fd: number) => void open.delete(fd),
    closeAll(): void {
      stored.clear();
      for (const fd of open.keys()) while (open.has(fd)) close(fd);
    },
  };
}
