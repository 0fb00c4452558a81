type Sweep = () => Promise<void>;

/** Runs sweeps of the conntrack table in the background, one at a time. Of those that wait, only the newest runs. */
export function createSweeps() {
  let waiting: Sweep | undefined;
  let failed: Sweep | undefined;
  let running: Promise<void> | undefined;

  async function drain(): Promise<void> {
    while (waiting !== undefined) {
      const sweep = waiting;
      [waiting, failed] = [undefined, undefined];
      await sweep().catch(() => {
        failed = sweep;
      });
    }
    running = undefined;
  }

  return {
    start(sweep: Sweep): void {
      waiting = sweep;
      running ??= drain();
    },
    /** Repeats a sweep that failed, and throws if it fails again. */
    async repeatFailed(): Promise<void> {
      if (running !== undefined) return;
      await failed?.();
      failed = undefined;
    },
    finished: async (): Promise<void> => running,
  };
}
